package valuecmd

import (
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
)

func TestWatchPrintsWholeSecondsOnlyWhereNoVersionCanFollowInThem(t *testing.T) {
	t.Parallel()
	written := time.Date(2030, 1, 1, 0, 0, 0, 300e6, time.UTC)
	put := &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_PUT, Entry: &apiv1.Entry{Hlc: record.HLCFromMilli(written.UnixMilli()).String()}}
	synced, reset := &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_SYNCED}, &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_RESET}
	const whole, exact = "2030-01-01T00:00:00Z", "2030-01-01T00:00:00.300Z"
	for name, c := range map[string]struct {
		resumes bool
		before  []*apiv1.Event
		age     time.Duration
		want    string
	}{
		"an old value":           {age: time.Minute, want: whole},
		"a value of this second": {age: time.Millisecond, want: exact},
		"a change":               {before: []*apiv1.Event{synced}, age: time.Minute, want: exact},
		"a missed change":        {resumes: true, age: time.Minute, want: exact},
		"a value after a reset":  {resumes: true, before: []*apiv1.Event{reset}, age: time.Minute, want: whole},
	} {
		times := eventTimes{listing: !c.resumes, began: written.Add(c.age)}
		for _, e := range c.before {
			times.of(e, written.Add(c.age))
		}
		if got := times.of(put, written.Add(c.age)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
