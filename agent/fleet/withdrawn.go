package fleet

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// A host that loses a read right keeps the values hidden. The remaining readers fetch them as they fetch any value that they lack. This
// file asks the readers, and erases what they confirm. The store ends the wait after seven days.

const (
	withdrawnLook     = time.Second
	withdrawnPatience = 3 * time.Second  // of one round
	withdrawnQuiet    = 10 * time.Second // before the alarm, while a reader answers: a new reader first asks other hosts for five seconds
	withdrawnRest     = time.Minute      // between two rounds, at most, unless they take long
	restPerWork       = 10               // times as long as a round has worked, it rests at least
)

// HandOverWithdrawn erases the values that this host may no longer read as soon as a reader holds them, until ctx ends. It raises an alarm
// while values wait.
func (o Responder) HandOverWithdrawn(ctx context.Context) error {
	var h handover
	for range pause.Beats(ctx, withdrawnLook) {
		h.look(ctx, o)
	}
	return nil
}

// handover is the state of HandOverWithdrawn. It is zero while no value waits.
type handover struct {
	began   time.Time
	next    time.Time // of the next round, unless the policy or the connections change
	rest    time.Duration
	policy  *acl.Policy        // of the last round
	members []record.PublicKey // connected at the last round, in ascending order
	readers []string           // a few of those that have not confirmed
	away    bool               // none of the readers of some value has answered
}

func (h *handover) look(ctx context.Context, o Responder) {
	if o.Copies.CountWithdrawn() > 0 && h.due(o) {
		h.round(ctx, o)
	}
	waiting := o.Copies.CountWithdrawn()
	switch {
	case waiting == 0:
		*h = handover{}
		o.Alarms.Clear(alarmcode.ValueUndelivered, "")
	case ctx.Err() == nil && len(h.readers) > 0 && (h.away || time.Since(h.began) >= withdrawnQuiet):
		message := fmt.Sprintf("this host keeps %s hidden that it may no longer read, because no reader (%s) has confirmed a copy",
			api.Counted(waiting, "value"), joined(h.readers))
		if !h.policy.Member(o.Self) {
			message += "; it is no member, so it can ask no reader and hand nothing over until it is admitted again"
		}
		o.Alarms.Raise(alarmcode.ValueUndelivered, "", message)
	}
}

// due reports whether a round may find something new, and notes what it would start from.
func (h *handover) due(o Responder) bool {
	policy, members := o.Store.Policy(), o.connectedMembers()
	slices.SortFunc(members, record.CompareKeys)
	someoneCame := slices.ContainsFunc(members, func(k record.PublicKey) bool { return !slices.Contains(h.members, k) })
	if h.began.IsZero() {
		h.began = time.Now()
	}
	if policy != h.policy || someoneCame {
		h.rest, h.next = 0, time.Time{}
	}
	h.policy, h.members = policy, members
	return !time.Now().Before(h.next)
}

// round asks about all withdrawn values once. After an error, such as a full disk, a later round does the rest.
func (h *handover) round(ctx context.Context, o Responder) {
	began, erased := time.Now(), 0
	h.readers, h.away = nil, false
	var s *survey
	s = o.newSurvey(withdrawnPatience, func(confirmed, open []crdtstore.Copy) error {
		for _, g := range groupByHolders(open) {
			h.readers = withHosts(h.readers, g.holders, h.policy)
			h.away = h.away || !s.anyAnswered(g.holders)
		}
		erased += len(confirmed)
		return o.Copies.EraseWithdrawn(ctx, wantsOf(confirmed))
	})
	err := o.Copies.Withdrawn(ctx, func(c crdtstore.Copy) error { return s.add(ctx, c) })
	if err == nil {
		err = s.flush(ctx)
	}
	if err == nil && (erased > 0 || o.Store.Stats().Judging) {
		h.rest = 0
		return
	}
	h.rest = min(max(2*h.rest, withdrawnLook), withdrawnRest)
	h.next = time.Now().Add(max(h.rest, restPerWork*(time.Since(began)-withdrawnPatience)))
}
