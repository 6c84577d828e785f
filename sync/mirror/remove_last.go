package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// The removal of the last files is held, unless a directory has only one, and at first a new file carries it out, because scripts delete a prefix and fill it again.
// After refillTime the deletes are more likely a mistake, which the renewal of one file must not complete. The journal then holds each
// removal, as it does when they are too many.

const (
	refillTime = time.Minute
	// emptiedFile has a youngHold. It is no part of the journal, because earlier releases refuse a journal with an unknown field.
	emptiedFile = ".emptied"
	// onlyHeldFile has lastFiles.only. It is missing beside the journal of 0.9.0, which held the removal of every only file.
	onlyHeldFile = ".only"
)

// youngHold is a hold that a new file still ends. The zero value is none.
type youngHold struct {
	Until time.Time         `json:"until"`
	Files map[string]string `json:"files"` // path -> version of its file
}

// lastFiles decides when the hold of the last files becomes a lasting one.
type lastFiles struct {
	site
	isVoid func(path string) bool // see step.Stepper.IsVoid
	lacks  func(Incoming) bool    // see delayer.lacks

	loaded bool
	hold   youngHold

	only      string  // see describeOnly: the only file, if its removal has been held; it stays so
	savedOnly *string // in onlyHeldFile; nil: that is missing
}

// beforePlan has the journal take over a hold whose time is up.
func (l *lastFiles) beforePlan(ctx context.Context) error {
	l.load()
	if len(l.hold.Files) == 0 || time.Now().Before(l.hold.Until) {
		return nil
	}
	refilled, err := l.refilledInTime(ctx)
	if err != nil {
		return err
	}
	if refilled {
		l.hold.Until = time.Now().Add(refillTime)
		return nil
	}
	var n journal.Record
	for path, version := range l.hold.Files {
		if b, _ := l.j.Base(path); b.Version.String() == version && !l.desired.Has(path) {
			n.Held = append(n.Held, path)
		}
	}
	return l.j.Append(n)
}

// load reads the hold of an earlier session. If that is lost, its time starts again.
func (l *lastFiles) load() {
	if !l.loaded && l.j.FileCount() > 0 {
		text, err := l.state.ReadFile(emptiedFile)
		if err != nil || json.Unmarshal(text, &l.hold) != nil {
			l.hold = youngHold{}
		}
	}
	if !l.loaded {
		l.loadOnly()
	}
	l.loaded = true
}

func (l *lastFiles) loadOnly() {
	text, err := l.state.ReadFile(onlyHeldFile)
	if err == nil {
		l.only, l.savedOnly = string(text), new(string(text))
	} else {
		l.only = l.describeOnly()
	}
}

// describeOnly returns the path and version of the mirror's file, if it has only one and the source lacks that.
func (l *lastFiles) describeOnly() string {
	if l.j.FileCount() != 1 {
		return ""
	}
	return l.describe(filesOf(l.j)[0])
}

func (l *lastFiles) describe(path string) string {
	b, based := l.j.Base(path)
	if !based || l.desired.Has(path) {
		return ""
	}
	return b.Version.String() + " " + path
}

// isSingle reports whether the mirror is that of one value or template, in either form; see Single.
func (l *lastFiles) isSingle() bool { return l.o.File != "" || filter.OnlyName(l.o.Include) != "" }

// holdsOnlyFile returns plan.Rules.HoldsOnlyFile.
func (l *lastFiles) holdsOnlyFile() bool {
	return l.isSingle() || len(l.hold.Files) > 0 || (l.only != "" && l.only == l.describeOnly())
}

// noteOnly records the hold of a last file whose companions are gone, and forgets one that is over.
func (l *lastFiles) noteOnly(emptied []plan.Item) error {
	if l.isSingle() || l.o.Mode == ModePush {
		return nil
	}
	if len(emptied) == 1 {
		l.only = l.describe(emptied[0].Path)
	} else if l.only != l.describeOnly() {
		l.only = ""
	}
	if l.savedOnly != nil && *l.savedOnly == l.only {
		return nil
	}
	l.savedOnly = new(l.only)
	return l.state.WriteFile(onlyHeldFile, []byte(l.only))
}

// refilledInTime reports whether a value was written in time, but has not become a file: it is large, or the mirror did not run.
func (l *lastFiles) refilledInTime(ctx context.Context) (bool, error) {
	inTime := func(v record.Version) bool { return v.HLC.Milli() < l.hold.Until.UnixMilli() }
	for _, d := range l.desired.Files {
		if inTime(d.Version) {
			return true, nil
		}
	}
	source, receives := l.src.(Receiver)
	if !receives {
		return false, nil
	}
	values, err := source.Incoming(ctx, l.o.Prefix)
	if err != nil {
		return false, fmt.Errorf("ask for large values on their way below %s: %w", l.o.Prefix, err)
	}
	return slices.ContainsFunc(values, func(v Incoming) bool { return l.lacks(v) && inTime(v.Version) }), nil
}

// note starts or ends the time for the removals in plan.Plan.Emptied. Only those count whose values were deleted, and only several.
func (l *lastFiles) note(emptied []plan.Item) {
	files, isNew := map[string]string{}, false
	for _, i := range emptied {
		if !i.HasDesired && i.Absence == plan.Gone && !l.isVoid(i.Path) {
			files[i.Path] = i.Base.Version.String()
			isNew = isNew || files[i.Path] != l.hold.Files[i.Path]
		}
	}
	var err error
	switch several := len(files) > 1; {
	case several && isNew:
		l.hold = youngHold{Until: time.Now().Add(refillTime), Files: files}
		text, _ := json.Marshal(l.hold) // strings and the present time always have an encoding
		err = l.state.WriteFile(emptiedFile, text)
	case !several && len(l.hold.Files) > 0:
		l.hold = youngHold{}
		err = l.state.RemoveFile(emptiedFile)
	}
	if err := errors.Join(err, l.noteOnly(emptied)); err != nil {
		l.o.Log.Warn("cannot record since when the removal of the last files is held", "dir", l.o.Dir, "error", err)
	}
}

// timeIsUp receives when beforePlan has to be called. It is nil without a hold.
func (l *lastFiles) timeIsUp() <-chan time.Time {
	if len(l.hold.Files) == 0 {
		return nil
	}
	return time.After(time.Until(l.hold.Until))
}
