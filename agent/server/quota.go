package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/alarmcode"
)

// spareStatuses is how many calls of Status each caller may have under way besides its quota. Status has to say who uses that up.
const spareStatuses = 4

// errBusy refuses what a limit has no room for.
var errBusy error = &api.Error{Code: api.CodeBusy, Message: "too many requests at once", Hint: api.CodeBusy.Hint()}

// quota is what a class of callers may have under way.
type quota struct{ requests, watches room }

// quotaOf returns the quota of the caller. Root has its own, so that no user can keep the operator or a mirror's service out.
func (s *Server) quotaOf(ctx context.Context) *quota {
	if access.CallerOf(ctx).Privileged {
		return &s.privileged
	}
	return &s.others
}

// limit bounds how many are inside at once. It may change meanwhile: those inside stay. The zero value lets nobody in.
// It is safe for concurrent use.
type limit struct{ most, inside atomic.Int64 }

func (l *limit) set(most int) { l.most.Store(int64(most)) }

// enter reports whether there was room. Every successful enter needs a leave.
func (l *limit) enter() bool {
	if l.inside.Add(1) <= l.most.Load() {
		return true
	}
	l.leave()
	return false
}

func (l *limit) leave() { l.inside.Add(-1) }

// room is a limit that knows who is inside. It is safe for concurrent use.
type room struct {
	limit

	mu     sync.Mutex
	held   map[string]int // places, by the name of the caller
	spare  map[string]int // places that do not count
	filled time.Time      // when the last free place was taken
}

// admit gives a caller a place, and returns the function that frees it; nil: there is none. The caller's first calls with
// spare places, up to that number, do not count against the limit.
func (r *room) admit(caller string, spare int) (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held == nil {
		r.held, r.spare = map[string]int{}, map[string]int{}
	}
	places, regular := r.spare, r.spare[caller] >= spare
	if regular {
		if !r.enter() {
			return nil
		}
		places, r.filled = r.held, time.Now()
	}
	places[caller]++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		places[caller]--
		if places[caller] == 0 {
			delete(places, caller)
		}
		if regular {
			r.leave()
		}
	}
}

// holders names the callers that hold the most places, if none is free.
func (r *room) holders() (who string, since time.Time) {
	const named = 3
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.held) == 0 || r.inside.Load() < r.most.Load() {
		return "", since
	}
	callers := slices.SortedFunc(maps.Keys(r.held), func(a, b string) int { return cmp.Or(r.held[b]-r.held[a], cmp.Compare(a, b)) })
	var parts []string
	for _, caller := range callers[:min(len(callers), named)] {
		parts = append(parts, fmt.Sprintf("%s holds %d", caller, r.held[caller]))
	}
	return fmt.Sprintf("all %d are in use: %s", r.most.Load(), strings.Join(parts, ", ")), r.filled
}

// busy returns an alarm for each limit that is used up at this moment.
func (s *Server) busy() (alarms []*apiv1.Alarm) {
	for _, q := range []*quota{&s.privileged, &s.others} {
		for i, r := range []*room{&q.requests, &q.watches} {
			if who, since := r.holders(); who != "" {
				setting := []string{"limits.requests", "limits.watches"}[i]
				alarms = append(alarms, alarm.Passing(alarmcode.APIBusy, setting, who, since))
			}
		}
	}
	return alarms
}
