package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// File is one path as the source shows it, without its content.
type File struct {
	Path    string
	Version record.Version
	Mode    uint16    // permission bits; 0 means the mirror's default
	Size    int64     // bytes
	Expires time.Time // zero: never
	Renewed bool      // the source has seen a renewal of this version
	// Recognised says that Mode is private only because the value has a private key. The group of a private file that is there, or of a
	// private Options.FileMode, may read it.
	Recognised bool
	// KeepsMode says that Mode is only a limit: a file that is there keeps its mode, less what Mode does not allow.
	KeepsMode bool
	// Repeats is set by Fetch for a version whose write ended a rollout, or that replaces other content, as an undo does. If the mirror has
	// written that content already, the file is not changed by it, so no trigger runs.
	Repeats bool
	// Reload is set by Fetch for a version that replaces the file of an earlier one even if that has the same content, so that the check,
	// the commands and the probe run.
	Reload bool
	// Fault, only for Options.File, says why the content is out of date. The mirror writes the file, and reports that as a problem.
	Fault string
	// MadeOf is set by a Composer: the values in the file, as Values.String returns them.
	MadeOf string
}

// Change is one message of a watch: the path is shown with a new version, or gone. With the same version as before, it is renewed.
type Change struct {
	File
	Deleted bool
	More    bool // further changes of the same write follow; nothing is done before the last of them has come
	// Complete says that no other write belongs with this one: see trigger.Runner.Hurry.
	Complete bool
	// Expiring says that only a value with a TTL has come, changed or expired. For a Composer that may be one of its values.
	Expiring bool
	// Listed, with Expiring, says that these values are entries of a Composer's list, and that none of them has to vanish on time.
	Listed bool
	// Reached, in a message without a path, is a state of the source whose changes have all come: see trigger.Round. It is 0 if
	// the states have no numbers.
	Reached uint64
	// Incoming says that the change may have overtaken a large value, so that a Receiver has to be asked.
	Incoming bool
	// Rights marks a message that has nothing else: the policy has changed, so Absences may have other answers.
	Rights bool
}

// ErrReset is returned, perhaps wrapped, by Source.Watch when the cursor is not valid any more. The mirror lists again.
var ErrReset = errors.New("the cursor is not valid any more, list again")

// ErrDenied is wrapped by the errors of a Source if the policy, and nothing else, keeps it from reading.
var ErrDenied = errors.New("the policy denies it")

// Source is what a mirror reads: the store of an agent, or its API. Implementations are safe for concurrent use.
// Prefixes are clean (record.CleanPrefix) and cover the path itself and all below.
type Source interface {
	// List calls fn for every path under prefix, in any order, all of one state, and returns the cursor of that state.
	// An error of fn ends it and is returned. The mirror removes files that are not listed: a source that does not have
	// all its data yet must return an error, never a part.
	List(ctx context.Context, prefix string, fn func(File) error) (cursor string, err error)

	// Fetch calls fn, one call at a time, for each of the paths, in any order, with the content of the given version; the zero
	// version stands for the present one. It leaves out what it does not have any more, or calls fn with another version. The
	// reader is valid until fn returns. An error that concerns one path alone comes from its reader; an error of fn ends Fetch
	// and is returned. A call names at most 1,024 paths more than one write has.
	Fetch(ctx context.Context, versions map[string]record.Version, fn func(File, io.Reader) error) error

	// Absences returns by path why the source does not show versions that it showed before. Paths that it leaves out are
	// Gone. The zero version stands for any that the path ever had: Late if the source cannot know all of them yet.
	// A mirror that may hold a change back also asks about versions that later ones have replaced, and about new paths.
	Absences(ctx context.Context, versions map[string]record.Version) (map[string]Absence, error)

	// Watch calls fn, one call at a time, for every change under prefix after the cursor, until ctx ends, fn fails or
	// the source does. It misses nothing, or else returns ErrReset. A message without a path comes at the start and after the
	// changes: no command runs before it.
	Watch(ctx context.Context, prefix, cursor string, fn func(Change) error) error
}

// Unreadable is the content of a path that Source.Fetch cannot read.
type Unreadable struct{ Err error }

func (u Unreadable) Read([]byte) (int, error) { return 0, u.Err }

// Mode is the direction of a mirror.
type Mode string

// The modes. In ModeBoth the last write to the source wins. A local change that meets another one before it is published is judged by the
// modification time of its file, and then an edit beats a removal.
const (
	ModePull Mode = "pull" // the directory follows the source
	ModePush Mode = "push" // the source follows the directory; only what the mirror put is ever deleted
	ModeBoth Mode = "both"
)

func (m Mode) direction() plan.Direction {
	switch m {
	case ModePush:
		return plan.Push
	case ModeBoth:
		return plan.Both
	}
	return plan.Pull
}

// Edit is one change that a mirror makes in its source.
type Edit struct {
	Path    string
	Delete  bool
	Value   []byte
	Content io.Reader      // in place of Value, if that has more than 256 KiB: such an edit comes alone, and is read once
	Mode    uint16         // permission bits; 0: those that the path has
	NoMode  bool           // in place of Mode: the path loses the bits that it has
	Expires time.Time      // zero: never
	Shown   record.Version // the source must show this version at the path; zero: none
	// Past adds the value to the history of the path alone, below the version that is shown. Such an edit comes alone.
	Past bool
	// YieldsAfter is set if the mirror would take a value of the source that was written after this time, instead of making the edit. So
	// such a value must not be replaced where the source hides it: the edit fails with ErrRefused.
	YieldsAfter time.Time
}

// Errors of Sink.Write that concern one of the edits; any other is repeated later.
var (
	ErrConflict = errors.New("the source shows another version") // its change is on the way
	ErrRefused  = errors.New("the source refuses the path")      // denied, too large, no path
	ErrTooLarge = fmt.Errorf("%w", ErrRefused)                   // the content is, whatever it is
)

// Sink is a Source that can be written.
type Sink interface {
	// Write makes all edits as one atomic, durable write, or none of them. It returns the version of the first edit; those
	// of the others differ in the index, which counts up. A call has at most 1,000 edits, and 8 MiB of values before the last.
	Write(ctx context.Context, edits []Edit) (record.Version, error)
}

// ModeKeeper is a Sink whose paths keep their modes after a delete.
type ModeKeeper interface {
	// KeptModes returns the modes that puts without one would give to some paths; 0: none. It leaves out those that it does not know.
	// A call names at most 1,000 paths.
	KeptModes(ctx context.Context, paths []string) (map[string]uint16, error)
}

// Absence says why a source does not show a version that a mirror has.
type Absence = step.Cause

// The reasons.
const (
	Gone      = Absence(plan.Gone)      // deleted or replaced, or the source does not know why: the file goes, too
	Late      = Absence(plan.Late)      // the source is behind and may still show it: its store was lost, or another agent was asked
	Withdrawn = Absence(plan.Withdrawn) // nobody deleted it, but this host may not read the path any more
	Never     = Absence(plan.Never)     // only of the zero version: nothing was ever written at the path
	Confirmed = step.Confirmed          // Gone, and somebody confirmed for all hosts that the file goes, however many others go with it
	// The others are Gone with a cause, which decides whether the step from the version may be held back.
	Expired   = step.Expired   // its time is over
	Revoked   = step.Revoked   // the policy does not allow it any more
	Rollout   = step.Rollout   // the path shows something else because of a rollout
	TakenBack = step.TakenBack // Confirmed: it was the version of a rollout, which was taken back
	Accepted  = step.Accepted  // Confirmed, and all hosts are to take what the path shows, whatever their commands say
	Renewed   = step.Renewed   // only of Composer.Explain: see Lifetime.RenewedAs
	Missed    = step.Missed    // the last write of a rollout has replaced it, and the steps of that rollout have missed this host
)

// Composer is a Source with one file, Options.File, that is made of values of a store: a template. The file's version tells nothing
// about those values, so File.MadeOf names them, and the journal keeps that. The last good state is then a set of values, and a step
// on top of it is another text.
type Composer interface {
	// TrackValues asks for File.MadeOf, and for a Change whenever that differs. New calls it if the mirror can hold a change back.
	TrackValues()
	// Explain is Source.Absences for values.
	Explain(ctx context.Context, versions map[string]record.Version) (map[string]Absence, error)
	// Compose makes the file of these values in place of the present ones. Fetch has its content until the next call. It returns
	// false if there is no such file, for instance because the store does not have one of the versions any more.
	Compose(ctx context.Context, values Values) (f File, ok bool, err error)
}

// LastGoodFollower is a Composer whose next text may read other paths than the last good one. Its File.MadeOf names the present
// versions for both, so that a step on top of the last good text sees all that has changed.
type LastGoodFollower interface {
	// FollowLastGood gets a function that any goroutine may call. New calls it with TrackValues.
	FollowLastGood(lastGood func() GoodText)
}

// renderer has the other methods of a template.Source that a mirror uses. That package describes them.
type renderer interface {
	FollowTexts(texts func() ([]GoodText, bool))
	FollowFiles(watch func(files []string) bool, touched <-chan struct{})
	Copies(texts []GoodText, wanted func(path string) bool) erasure.Copies
	LastValues() Values
	NeedsWithdrawn() bool
	Placed(text record.Version)
	Expired(by time.Time) map[string]time.Time
	WithoutExpired(ctx context.Context, expired map[string]time.Time) (File, error)
	IsBlind() bool
}

// sourceKind has no field set for plain values, and all for a template. Other programs may implement each exported interface alone.
type sourceKind struct {
	composer  Composer
	follower  LastGoodFollower
	templated Templated
	renderer  renderer
}

func kindOf(src Source) (k sourceKind) {
	k.composer, _ = src.(Composer)
	k.follower, _ = src.(LastGoodFollower)
	k.templated, _ = src.(Templated)
	k.renderer, _ = src.(renderer)
	return k
}

// GoodText is a state of a composed file, with the fields of its File. Only that of Text.InPlace may still be on trial. The zero value is none.
type GoodText struct {
	Version record.Version
	MadeOf  string
}

// Values returns what the text is made of.
func (g GoodText) Values() Values { return step.ParseValues(g.MadeOf) }

// goodText returns the last good state of a composed file, as the journal has it.
func (m *Mirror) goodText() GoodText {
	j := m.opened()
	if j == nil {
		return GoodText{}
	}
	if g, differs := j.LastGood()[m.o.File]; differs {
		return GoodText(g)
	}
	return m.Text().InPlace()
}

// Values are the versions that a file is made of, by path; a zero version says that the path had no value. Get also knows the prefixes
// that were listed, see AddListed.
type Values = step.Values
