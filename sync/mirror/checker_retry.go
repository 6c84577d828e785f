package mirror

import (
	"cmp"
	"maps"
	"time"

	"syncagent/sync/mirror/internal/journal"
)

// A change that is checked in place for lack of a view is live for a moment, although nobody has set Options.CheckInPlace. So a retry
// only asks for a view again, and repeats the refusal, until liveRetry has passed. A trial of the settings is exempt; see checkStaged.

// liveRetry is the least time between two checks in place of one such change.
const liveRetry = time.Minute

// liveRefusals has these refusals, by change. It outlasts a session. The zero value is ready.
type liveRefusals struct{ recent map[string]liveRefusal }

type liveRefusal struct {
	why   string
	until time.Time
}

// nameOfRefused names what was refused. The name of a change stays while values with a TTL come and go, but not every step has one.
func nameOfRefused(r journal.Refusal) string { return cmp.Or(r.Change, r.State) }

func (all *liveRefusals) add(r journal.Refusal) {
	if all.recent == nil {
		all.recent = map[string]liveRefusal{}
	}
	maps.DeleteFunc(all.recent, func(_ string, old liveRefusal) bool { return !old.holds() })
	all.recent[nameOfRefused(r)] = liveRefusal{why: r.Why, until: time.Now().Add(liveRetry)}
}

func (r liveRefusal) holds() bool { return time.Now().Before(r.until) }

// why returns the reason of a refusal of the same change that still holds; empty: there is none.
func (all *liveRefusals) why(r journal.Refusal) string {
	last := all.recent[nameOfRefused(r)]
	if !last.holds() {
		return ""
	}
	return last.why
}

// nextEnd returns when the next refusal ceases to hold; zero: none holds.
func (all *liveRefusals) nextEnd() (end time.Time) {
	for _, r := range all.recent {
		if r.holds() && (end.IsZero() || r.until.Before(end)) {
			end = r.until
		}
	}
	return end
}
