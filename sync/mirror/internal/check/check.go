// Package check runs the commands that judge a change of a mirror: the check before a service loads the files, and the probe
// afterwards. It changes no file of the mirror. Its functions block while a command runs.
//
// A check that could not see the change has not passed it. So Staged says when the new files could not be shown. It decides how to
// show them by the text of the command and of its scripts, never by the bytes of a program.
package check

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/lazyregexp"
	"syncagent/internal/stall"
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
	Runner      Runner
	Work        *stall.Timer // of the mirror; may be nil
}

// run calls Runner. A command within its timeout counts as progress.
func (j *Job) run(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
	j.Work.Allow(c.Timeout)
	defer j.Work.Step()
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

// On runs a check as any other command runs. Files is the directory with all files after the change.
func (j *Job) On(ctx context.Context, files string) trigger.Result {
	return j.run(ctx, j.Command, j.input(), j.env(stagedVariable+"="+files))
}

// Need is what the staging directory must have before Staged can judge a change.
type Need uint8

// The needs. A check gets copies if it has used $SYNCAGENT_STAGED without naming it. Its writes there are dropped as long as its use
// goes unnoticed, so it may rely on that, and through a hard link they would reach a live file.
const (
	NeedsNothing Need = iota // Private has judged the change
	NeedsNames               // all files under their real names; the unchanged ones may be hard links
	NeedsCopies              // the same without hard links
)

// Private runs a check for a change whose files have their real names only in the view; see sandbox.Spec.Temps. A check that uses
// $SYNCAGENT_STAGED needs Staged instead. A daemon that gets this path may leave no trace, so a check that fails with the present
// files too counts as such.
func (j *Job) Private(ctx context.Context, view sandbox.Spec) (trigger.Result, Need) {
	texts := j.Command.Texts(maxScript)
	if slices.ContainsFunc(texts, namesStaged) || needsSudo(texts) {
		return trigger.Result{}, NeedsNames
	}
	r, err := j.inIntactView(ctx, view)
	switch {
	case err != nil:
		return r, needAfter(err)
	case r.Exit <= 0: // it has passed, or has timed out or lost its view and would only do so again
		return r, NeedsNothing
	case len(view.Put)+len(view.Gone) == 0:
		return r, NeedsNames
	}
	present, err := j.onPresentFiles(ctx, view)
	if ctx.Err() != nil || (err == nil && present.Err == nil) {
		return r, NeedsNothing
	}
	return r, needAfter(err)
}

// needAfter returns what a check needs whose private run has judged nothing.
func needAfter(err error) Need {
	if errors.Is(err, errNeedsStaged) {
		return NeedsCopies
	}
	return NeedsNames
}

// onPresentFiles runs a check in a view without the change. Its input lacks the new files, which it would fail to open. They stay
// there if only that failure can reveal a daemon.
func (j *Job) onPresentFiles(ctx context.Context, view sandbox.Spec) (trigger.Result, error) {
	present := *j
	if view.KeepsAccessTimes() {
		isNew := map[string]bool{}
		for _, path := range view.Put {
			_, err := os.Lstat(view.Dir + "/" + path)
			isNew[record.Join(j.Prefix, path)] = err != nil
		}
		present.Paths = slices.DeleteFunc(slices.Clone(j.Paths), func(path string) bool { return isNew[path] })
	}
	view.Put, view.Gone = nil, nil
	view.ReadOnly = true // a changed file is a mount point, which `sed -i` cannot replace: such a check must fail here too
	return present.inView(ctx, view)
}

// inView is inSandbox with a second run for a check that trips over the staging directory.
func (j *Job) inView(ctx context.Context, view sandbox.Spec) (trigger.Result, error) {
	if view.Outside == "" { // the check reads that directory, so it cannot be hidden
		return j.inSandbox(ctx, view, view.Dir+"/"+view.Next)
	}
	stage := watchStage(view)
	defer stage.close()
	r, err := j.inSandbox(ctx, view, view.StagedOutside())
	if err != nil {
		return r, err
	}
	return j.repeatIfTripped(ctx, view, stage, r)
}

// Staged runs a check for a change whose whole state is in view.Next. The check sees the new files under their real names, unless it
// compares them with the old ones. Where they cannot be shown, only a check runs that looks for the staged files itself. For any
// other, the error says why there is no view.
func (j *Job) Staged(ctx context.Context, view sandbox.Spec) (r trigger.Result, err error) {
	staged, texts := view.Dir+"/"+view.Next, j.Command.Texts(maxScript)
	stage := watchStage(view)
	defer stage.close()
	if slices.ContainsFunc(texts, j.compares) {
		return stage.advise(j.On(ctx, staged)), nil
	}
	looks := slices.ContainsFunc(texts, namesStaged)
	if looks { // it gets the real path, which it may pass to anybody
		view.Outside = ""
	}
	err = errSudo
	if !needsSudo(texts) {
		r, err = j.inIntactView(ctx, view)
	}
	switch {
	case err == nil && looks:
		return stage.advise(r), nil
	case err == nil:
		return r, nil
	case looks:
		return stage.advise(j.On(ctx, staged)), nil
	}
	return trigger.Result{}, err
}

// errSudo: a user namespace maps no user to root.
var errSudo = errors.New("it uses sudo, which does not work in a user namespace")

// errNoNamespace is a limit of the host, whatever happens to the files.
var errNoNamespace = errors.New("no mount namespace")

// errNeedsStaged voids even a pass: a daemon may have found no files in the copy, and the check itself too many.
var errNeedsStaged = errors.New("the check uses the staged files")

// inSandbox runs a check that sees the change in place. An error means that the check has not judged it.
func (j *Job) inSandbox(ctx context.Context, view sandbox.Spec, staged string) (r trigger.Result, err error) {
	stdin, err := view.Encode(j.input())
	if err != nil {
		return r, err
	}
	defer view.Clean()
	c := j.Command
	c.Via = sandbox.Launcher()
	c.Timeout += time.Duration(len(view.Put)/mountsPerSecond) * time.Second
	r = j.run(ctx, c, stdin, j.env(stagedVariable+"="+staged))
	if notStarted, ok := errors.AsType[*fs.PathError](r.Err); ok {
		return r, fmt.Errorf("%w: %w", errNoNamespace, notStarted.Err)
	}
	if view.CopyWasUsed() {
		return r, errNeedsStaged
	}
	return r, sandbox.Failure(r.Exit, r.Output)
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

func needsSudo(texts []string) bool {
	return os.Geteuid() != 0 && slices.ContainsFunc(texts, callsSudo)
}

// callsSudo reports whether sudo is a word of a text, outside of comments.
func callsSudo(text string) bool { return sudoWord.MatchString(comment.ReplaceAllString(text, "")) }
