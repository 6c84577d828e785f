package datastore

import (
	"cmp"
	"context"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
)

// Query returns values as they are at one moment. The agent selects by the prefix; filters, orders, offset and limit are applied
// here. Errors of the agent come with the results. If keys are missing because their values have not arrived, the last result is
// client.ErrNotArrived.
func (d *Datastore) Query(ctx context.Context, q query.Query) (query.Results, error) {
	prefix := d.root
	if below := ds.NewKey(q.Prefix); below.String() != "/" {
		var err error
		prefix, err = d.path(below)
		if err != nil {
			return nil, err
		}
	}
	all := query.ResultsWithContext(q, func(open context.Context, out chan<- query.Result) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(open, cancel)()
		// Only closing the results ends a send: the end of ctx is an error that the reader has to get.
		send := func(r query.Result) error {
			select {
			case out <- r:
				return nil
			case <-open.Done():
				return open.Err()
			}
		}
		var missing error
		note := func(gaps *apiv1.Gaps) error {
			missing = api.AwaitedError(cmp.Or(prefix, "/"), gaps, false)
			return nil
		}
		request := &apiv1.ListRequest{Prefix: prefix, Values: !q.KeysOnly, Check: apiv1.Check_CHECK_ARRIVED}
		_, err := d.client.CheckedEntries(ctx, request, note, func(e *apiv1.Entry) (err error) {
			k, ok := d.key(e.GetPath())
			if !ok {
				return nil
			}
			found := query.Entry{Key: k.String(), Size: int(e.GetSize())}
			if q.ReturnExpirations && e.GetExpires() != nil {
				found.Expiration = e.GetExpires().AsTime()
			}
			if !q.KeysOnly {
				found.Value, err = d.value(ctx, e)
				if err != nil {
					return err
				}
			}
			return send(query.Result{Entry: found})
		})
		err = cmp.Or(err, missing)
		if err != nil {
			_ = send(query.Result{Error: client.ErrorOf(err)}) // it fails only if nobody reads any more
		}
	})
	return query.NaiveQueryApply(q, all), nil
}
