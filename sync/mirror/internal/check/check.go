// Package check runs the commands that judge a change of a mirror: the check before a service loads the files, and the probe
// afterwards. It changes no file of the mirror. Its functions block while a command runs.
//
// A check that could not see the change has not passed it. So Staged says when the new files could not be shown, and whether the check
// has used their copy. It decides how to show them by the text of the command and of its scripts, never by the bytes of a program.
package check

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/internal/sys/stall"
	"syncagent/internal/text/lazyregexp"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// stagedVariable names the directory with all files after the change.
const stagedVariable = "SYNCAGENT_STAGED"

// maxScript is the size in bytes of the largest script that is read.
const maxScript = 64 << 20

// mountsPerSecond is how many files a busy host shows in a view each second. That time is not the check's.
const mountsPerSecond = 500

// Runner is trigger.Command.Run, or stands for it in tests.
type Runner func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result

// Job is a command, and the change that it judges.
type Job struct {
	Command     trigger.Command
	Prefix, Dir string   // of the mirror
	Paths       []string // that change, as the store names them
	Journal     string   // the path of the mirror's, which names its scratch directory
	Spare       *Spare   // of the mirror; may be nil
	Runner      Runner
	Work        *stall.Timer // of the mirror; may be nil
}

// run calls Runner. A command within its timeout counts as progress.
func (j *Job) run(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
	defer j.Work.PauseFor(c.Timeout)()
	return j.Runner(ctx, c, stdin, env)
}

// input returns the standard input of the command.
func (j *Job) input() (text []byte) {
	for _, path := range slices.Sorted(slices.Values(j.Paths)) {
		text = append(append(text, path...), '\n')
	}
	return text
}

func (j *Job) env(more ...string) []string {
	return append(more, "SYNCAGENT_PREFIX="+j.Prefix, "SYNCAGENT_DIR="+j.Dir, "SYNCAGENT_CHANGED="+strconv.Itoa(len(j.Paths)))
}

// Run runs the command once.
func (j *Job) Run(ctx context.Context) trigger.Result {
	return j.run(ctx, j.Command, j.input(), j.env())
}

// InPlace runs a check on the live files. The view drops what it writes there. It runs without one where none can be made.
func (j *Job) InPlace(ctx context.Context, view sandbox.Spec) trigger.Result {
	files := filepath.Join(view.Dir, view.Live)
	s, err := j.makeScratch()
	defer s.remove()
	if err != nil {
		return j.On(ctx, files)
	}
	view.Memory = s.memory()
	return j.besideLive(ctx, view, files)
}

// AtRest is InPlace with a copy of the mirrored files as $SYNCAGENT_STAGED, as for a change: the directory may have those of other tools.
// Without room for the copy it is InPlace, since a full disk must not keep an application from loading files that it has already.
func (j *Job) AtRest(ctx context.Context, c *Change) trigger.Result {
	s, err := j.makeScratch()
	defer s.remove()
	if err != nil {
		return j.InPlace(ctx, c.View)
	}
	c.View.Memory = s.memory()
	if !j.copiesCheaply(c) && s.noticesUse() && !slices.ContainsFunc(j.Command.Texts(maxScript), namesStaged) {
		r := j.besideLive(ctx, c.View, s.staged())
		if !s.wasUsed() { // else the run is void: the check has found no files
			return r
		}
	}
	if s.fill(c) != nil {
		return j.InPlace(ctx, c.View)
	}
	return j.besideLive(ctx, c.View, s.staged())
}

// copiesCheaply reports whether the copy costs so little that a check gets it even if it may never look there.
func (j *Job) copiesCheaply(c *Change) bool { return c.isSmall() || j.Spare.hasCopy() }

// besideLive is InPlace with any directory as $SYNCAGENT_STAGED. It leaves the change out of the view.
func (j *Job) besideLive(ctx context.Context, view sandbox.Spec, staged string) trigger.Result {
	view.Put, view.Gone = nil, nil
	r, err := j.inSandbox(ctx, view, staged)
	if err != nil {
		return j.On(ctx, staged)
	}
	return r
}

// On runs a check as any other command runs. Files is the directory with all files after the change.
func (j *Job) On(ctx context.Context, files string) trigger.Result {
	return j.run(ctx, j.Command, j.input(), j.env(stagedVariable+"="+files))
}

// Outcome is what a check has made of a change that is not live.
type Outcome struct {
	trigger.Result
	// UsedStaged says that the check has looked at $SYNCAGENT_STAGED. Any other check may have asked a daemon, which sees the old files.
	UsedStaged bool
	// NamesStaged says that the command or one of its scripts names that variable.
	NamesStaged bool
	// NoView says why the change could not be shown to the check. Then there is no Result.
	NoView error
}

// Staged runs a check for a change. The check sees the new files under their real names, unless it compares them with the old ones.
// Where they cannot be shown, only a check runs that names $SYNCAGENT_STAGED. Errors include ErrNoRoom.
func (j *Job) Staged(ctx context.Context, c *Change) (Outcome, error) {
	s, err := j.makeScratch()
	defer s.remove()
	if err != nil {
		return Outcome{}, err
	}
	c.View.Memory = s.memory()
	texts := j.Command.Texts(maxScript)
	names := slices.ContainsFunc(texts, namesStaged)
	filled := j.copiesCheaply(c) && s.fill(c) == nil // the error counts only if the check needs the copy
	if !filled && !names && s.noticesUse() {
		r, noView := j.inIntactView(ctx, c.View, s.staged())
		if !s.wasUsed() { // else the run is void, even a pass: the check has found no files
			return Outcome{Result: advise(r, c.View), NoView: noView}, nil
		}
	}
	if !filled {
		if err := s.fill(c); err != nil {
			return Outcome{}, err
		}
	}
	o := Outcome{NamesStaged: names}
	if slices.ContainsFunc(texts, j.compares) {
		o.Result = j.besideLive(ctx, c.View, s.staged())
	} else {
		o.Result, o.NoView = j.inIntactView(ctx, c.View, s.staged())
	}
	if o.NoView != nil && names {
		o.Result, o.NoView = j.besideLive(ctx, c.View, s.staged()), nil
	}
	o.Result, o.UsedStaged = advise(o.Result, c.View), s.wasUsed() || (names && !s.noticesUse())
	return o, nil
}

// advise adds the remedy if a check has failed with the staging directory in its output. A check that opens every name trips over it,
// as promtool does with rules/*, and only an overlay hides that name.
func advise(r trigger.Result, view sandbox.Spec) trigger.Result {
	if r.Exit > 0 && bytes.Contains(r.Output, []byte(view.Next)) {
		r.Err = fmt.Errorf("%w; if it trips over the directory %s, set check_in_place (--check-in-place)", r.Err, view.Next)
	}
	return r
}

// errSudo: a user namespace maps no user to root.
var errSudo = errors.New("it uses sudo, which does not work in a user namespace")

// errNoNamespace is a limit of the host, whatever happens to the files.
var errNoNamespace = errors.New("no mount namespace")

// inSandbox runs a check that sees the change in place. An error means that the check has not judged it.
func (j *Job) inSandbox(ctx context.Context, view sandbox.Spec, staged string) (r trigger.Result, err error) {
	if os.Geteuid() != 0 && slices.ContainsFunc(j.Command.Texts(maxScript), callsSudo) {
		return r, errSudo
	}
	stdin, err := view.Encode(j.input())
	if err != nil {
		return r, err
	}
	c := j.Command
	c.Via = sandbox.Launcher()
	c.Timeout += time.Duration(len(view.Put)/mountsPerSecond) * time.Second
	r = j.run(ctx, c, stdin, j.env(stagedVariable+"="+staged))
	if notStarted, ok := errors.AsType[*fs.PathError](r.Err); ok {
		return trigger.Result{}, fmt.Errorf("%w: %w", errNoNamespace, notStarted.Err)
	}
	if err := sandbox.Failure(r.Exit, r.Output); err != nil {
		return trigger.Result{}, err
	}
	return r, nil
}

func namesStaged(text string) bool { return strings.Contains(text, stagedVariable) }

// compares reports whether a text names both the staged files and the present ones. `nginx -t -p $SYNCAGENT_STAGED` does not: it
// means the new files, also where they include others by absolute names.
func (j *Job) compares(text string) bool {
	return namesStaged(text) && (strings.Contains(text, "SYNCAGENT_DIR") || strings.Contains(text, j.Dir))
}

var (
	comment  = lazyregexp.New(`(?m)(^|\s)#.*$`)
	sudoWord = lazyregexp.New(`(^|[^\w.%-])sudo($|[^\w./:-])`)
)

// callsSudo reports whether sudo is a word of a text, outside of comments.
func callsSudo(text string) bool { return sudoWord().MatchString(comment().ReplaceAllString(text, "")) }
