package apply

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// A timer has a path judged again, because a version falls due, expires or leaves the history. A path that is written all the time has
// tens of thousands of versions, and one of them leaves every half minute. So a timer loads only the window of such a long path. The rest
// waits for its review, which loads it whole, at most once an hour. Each path has its own moment in the hour for that, so the time of a
// timer says whether it is a review, and the reviews of many paths do not come together.

// reviewFrom returns the first moment for the review of a path that is not before an agent time.
func reviewFrom(ms int64, path record.Tag) int64 {
	inHour := int64(binary.BigEndian.Uint32(path[:])) % hour
	return ms + (inHour-ms%hour+hour)%hour
}

// isLong reports whether a path may have more slots than its window.
func (t *Turn) isLong(p *pathState) bool { return !p.whole || len(p.slots) > t.loop.Sizes.Window/4 }

// schedule sets timers for the times at which the path must be judged again. What falls due or expires is exact to the
// millisecond. What may be dropped is rounded to the hour, so that a busy path needs few rows.
func (t *Turn) schedule(p *pathState) {
	exact, release := p.result.Changes, p.result.Release
	if s := p.result.Shown; s != nil && int64(s.Expires) > t.now {
		exact = append(exact, int64(s.Expires))
	}
	if t.isLong(p) && len(release) > 0 {
		t.setTimer(reviewFrom(slices.Min(release), p.key), p.key) // that review sets the next one
		release = nil
	}
	for _, ms := range release {
		if ms-t.now <= hour {
			exact = append(exact, ms)
			continue
		}
		t.setTimer((ms/hour+1)*hour, p.key)
	}
	if len(exact) > 0 {
		t.setTimer(max(slices.Min(exact), t.now+1), p.key)
	}
}

// setTimer has a path judged again at an agent time.
func (t *Turn) setTimer(ms int64, path record.Tag) {
	key := schema.TimerKey(ms, path)
	t.rows.Set(key, nil)
	if bytes.Compare(key, t.loop.firstTimer) < 0 {
		t.loop.firstTimer = key
	}
	t.loop.wakeAt(ms)
}

// takeTimers marks the paths whose timers are due, as many as fit into the turn. Other timers pass the reviews that do not fit, so
// values expire in time.
func (t *Turn) takeTimers() error {
	l := t.loop
	if l.wake == 0 || l.wake > t.now {
		return nil
	}
	l.wake = 0
	timers, slots := 0, 0
	reviews := map[record.Tag]int64{} // that are left to later turns
	// A scan from the beginning would pass all deleted timers again: badger keeps them until its next merge.
	err := t.view.Scan([]byte{'t'}, l.firstTimer, false, func(k, _ []byte) (bool, error) {
		if len(k) != 25 {
			return false, fmt.Errorf("%w: timer row", disk.ErrCorrupt)
		}
		l.firstTimer = bytes.Clone(k)
		ms, key := int64(binary.BigEndian.Uint64(k[1:])), record.Tag(k[9:25])
		if ms > t.now || timers >= turnPaths || t.size > turnBytes/2 {
			l.wakeAt(ms)
			return false, nil
		}
		timers++
		review := reviewFrom(max(ms, t.now-hour+1), key) // after a stop, one makes up for all that were missed
		if review == ms && slots >= turnSlots {
			reviews[key] = review
			return true, nil
		}
		p, err := t.path(key, review == ms)
		if err != nil {
			return false, err
		}
		if review == ms {
			if err := t.Review(key); err != nil {
				return false, err
			}
			slots += len(p.slots)
			delete(reviews, key)
		} else if !p.whole && reviews[key] == 0 {
			reviews[key] = review // the timer may be meant for a slot below the window
		}
		p.dirty = true
		t.rows.Delete(k)
		t.size += pathCost(p)
		return true, nil
	})
	for key, ms := range reviews {
		t.setTimer(ms, key)
	}
	return err
}
