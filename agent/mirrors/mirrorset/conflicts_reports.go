package mirrorset

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/conflict"
	"syncagent/internal/sys/statefile"
	"syncagent/internal/text/printable"
)

const (
	reportedFor   = 7 * 24 * time.Hour  // how long the status has a conflict
	maxReports    = 1000                // that are remembered
	listedReports = 50                  // that the status names
	sharedFor     = 30 * 24 * time.Hour // how long conflicts are noticed and stay open for a mirror that does not ask
	maxShared     = 1000                // prefixes

	noticeConflict = "conflict"
)

// conflictFile is the content of conflicts.json. Its times are agent time.
type conflictFile struct {
	Shared  map[string]time.Time `json:"shared,omitempty"`  // the day on which each prefix last had a mirror in mode both
	Reports []conflictReport     `json:"reports,omitempty"` // the oldest first
	Total   uint64               `json:"total,omitempty"`
}

type conflictReport struct {
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Message string    `json:"message"`
	Hint    string    `json:"hint"`
}

// conflictReports keeps that file. It is safe for concurrent use, and its readers never wait for the disk.
type conflictReports struct {
	file   statefile.File[conflictFile]
	log    *slog.Logger
	notice func(prefixes []string) // tells the store

	changing sync.Mutex
	now      atomic.Pointer[conflictFile] // replaced, never changed
}

func openConflictReports(file string, log *slog.Logger, notice func(prefixes []string)) *conflictReports {
	r := &conflictReports{file: statefile.At[conflictFile](file), log: log, notice: notice}
	saved, err := r.file.Load()
	if err != nil {
		log.Warn("the list of edits that have lost cannot be read, and starts empty", "file", file, "error", err)
		saved = conflictFile{}
	}
	r.publish(&saved)
	return r
}

func (r *conflictReports) publish(f *conflictFile) {
	last := r.now.Swap(f)
	if last != nil || len(f.Shared) > 0 {
		r.notice(slices.Collect(maps.Keys(f.Shared)))
	}
}

// update changes a copy of the content, and saves it if it differs.
func (r *conflictReports) update(change func(*conflictFile)) {
	r.changing.Lock()
	defer r.changing.Unlock()
	last := r.now.Load()
	next := &conflictFile{Shared: map[string]time.Time{}, Reports: slices.Clone(last.Reports), Total: last.Total}
	maps.Copy(next.Shared, last.Shared)
	change(next)
	if maps.Equal(next.Shared, last.Shared) && slices.Equal(next.Reports, last.Reports) {
		return
	}
	if err := r.file.Save(*next); err != nil {
		r.log.Warn("cannot record the edits that lose in mode both: after a restart the status may lack some", "error", err)
	}
	r.publish(next)
}

// share notes that a prefix has a mirror in mode both.
func (r *conflictReports) share(prefix string, now time.Time) {
	if now.Sub(r.now.Load().Shared[prefix]) < 24*time.Hour {
		return
	}
	r.update(func(f *conflictFile) {
		f.Shared[prefix] = now
		if len(f.Shared) > maxShared {
			older := func(a, b string) int { return f.Shared[a].Compare(f.Shared[b]) }
			delete(f.Shared, slices.MinFunc(slices.Collect(maps.Keys(f.Shared)), older))
		}
	})
}

// reportID needs no path, since a version has only one.
func reportID(id conflict.ID) string {
	if id.OwnLost {
		return id.Other.String() + " won"
	}
	return id.Other.String() + " lost"
}

func (f *conflictFile) has(id conflict.ID) bool {
	text := reportID(id)
	return slices.ContainsFunc(f.Reports, func(r conflictReport) bool { return r.ID == text })
}

func (r *conflictReports) has(id conflict.ID) bool { return r.now.Load().has(id) }

// add reports the conflicts that are new. Self is the name of this host.
func (r *conflictReports) add(saved []conflict.Conflict, self string, now time.Time) {
	r.update(func(f *conflictFile) {
		for _, c := range saved {
			if f.has(c.ID) {
				continue
			}
			report := conflictReport{ID: reportID(c.ID), Time: now, Message: printable.Text(c.Message(self)), Hint: printable.Text(c.Hint())}
			r.log.Warn("a change has replaced one that its author had not seen", "what", report.Message, "hint", report.Hint)
			f.Reports = append(f.Reports, report)
			f.Total++
		}
		f.Reports = f.Reports[max(0, len(f.Reports)-maxReports):]
	})
}

func (r *conflictReports) expire(now time.Time) {
	r.update(func(f *conflictFile) {
		f.Reports = f.recent(now)
		maps.DeleteFunc(f.Shared, func(_ string, last time.Time) bool { return now.Sub(last) > sharedFor })
	})
}

func (f *conflictFile) recent(now time.Time) []conflictReport {
	return slices.DeleteFunc(slices.Clone(f.Reports), func(r conflictReport) bool { return now.Sub(r.Time) > reportedFor })
}

// notices returns the lines for the status, the newest first, and how many conflicts were ever reported.
func (r *conflictReports) notices(now time.Time) (notices []*apiv1.Alarm, total uint64) {
	f := r.now.Load()
	recent := f.recent(now)
	unlisted := max(0, len(recent)-listedReports)
	for _, report := range slices.Backward(recent[unlisted:]) {
		notices = append(notices, &apiv1.Alarm{Code: noticeConflict, Message: report.Message + " (" + api.UTC(report.Time) + ")", Hint: report.Hint})
	}
	if unlisted > 0 {
		message := fmt.Sprintf("at least %s in the last seven days", api.Counted(unlisted, "more conflict"))
		notices = append(notices, &apiv1.Alarm{Code: noticeConflict, Message: message, Hint: "the agent's log names each of them"})
	}
	return notices, f.Total
}
