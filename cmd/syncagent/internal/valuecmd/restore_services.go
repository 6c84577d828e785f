package valuecmd

import (
	"context"
	"io"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// refuseOlderServices refuses to restore a services file with a lower serial than the last one that was published. Every host would
// refuse it, and raise an alarm.
func refuseOlderServices(ctx context.Context, env *cli.Env, old *apiv1.Entry) error {
	path := old.GetPath()
	if old.GetDeleted() || !record.Covers(api.ServicesPrefix, path) {
		return nil
	}
	h, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: path})
	if err != nil {
		return err
	}
	serial := servicesSerial(ctx, env, old)
	for _, e := range h.GetEntries() { // the newest first
		later := servicesSerial(ctx, env, e)
		if later > serial {
			return api.Errorf(api.CodePrecondition, "nothing changed: hosts refuse this version of the services file, because they know the later serial %d", later).
				WithHint("sign it again: syncagent get %s %s > FILE, then syncagent services apply FILE --overwrite", shell.Quote(path), shell.Quote(old.GetVersion()))
		}
		if later > 0 {
			break
		}
	}
	return nil
}

// servicesSerial returns the serial of a version of the services file, or 0 if it is deleted, erased or not signed.
func servicesSerial(ctx context.Context, env *cli.Env, e *apiv1.Entry) (serial uint64) {
	_ = env.Download(ctx, e.GetPath(), e.GetVersion(), func(_ *apiv1.Entry, content io.Reader) error {
		value, err := io.ReadAll(io.LimitReader(content, 2*services.MaxText))
		if signed, unsigned := services.ParseSigned(value); unsigned == nil {
			serial = signed.Serial
		}
		return err
	})
	return serial
}
