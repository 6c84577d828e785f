package lives

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/pause"
)

const (
	leaveBehind = "--leave-behind"
	maxAttempts = 4 // of one run
)

var suggestedDeletes = regexp.MustCompile(`(?m)^hint: +syncagent (rm .*)`)

// ending is the result of a run, as its user sees it.
type ending struct {
	applyRun
	result
	killed bool // then there is no exit code
	left   bool // the user has added leaveBehind
}

func (e ending) succeeded() bool { return !e.killed && e.code == cli.ExitOK }

func (e ending) outcome() string {
	if e.killed {
		return "killed"
	}
	return fmt.Sprint("exit code ", e.code)
}

// apply takes a run. If it fails with a message that says how to go on, the user does that, and repeats it.
func (f *gitFleet) apply(run applyRun) ending {
	time.Sleep(run.after)
	var flags []string
	for attempt := 1; ; attempt++ {
		e := f.applyOnce(run, flags...)
		e.left = len(flags) > 0
		before, _, namesFlag := strings.Cut(e.stderr, leaveBehind)
		deletes := suggestedDeletes.FindAllStringSubmatch(before, -1)
		switch {
		case e.killed, e.succeeded(), attempt == maxAttempts:
			return e
		case namesFlag && (run.leaves || len(deletes) == 0):
			flags = []string{leaveBehind}
		case namesFlag:
			for _, command := range deletes {
				f.book.note("%v", f.hosts[run.host].try(strings.Fields(command[1]+" --yes")...))
			}
		default:
			return e
		}
	}
}

// applyOnce runs the command. After a kill, no call of it reaches the agent.
func (f *gitFleet) applyOnce(run applyRun, flags ...string) ending {
	h := f.hosts[run.host]
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	var writes atomic.Int64
	way := transport(func(r *http.Request) (*http.Response, error) {
		if !pause.For(ctx, run.lag) || ctx.Err() != nil {
			return nil, net.ErrClosed
		}
		response, err := h.RoundTrip(r)
		if slices.Contains([]string{"KV.Batch", "KV.Put", "KV.Delete"}, callOf(r)) {
			f.book.note("the run of %v writes", run.commit)
			if writes.Add(1) == int64(run.killAt) {
				time.AfterFunc(run.killAfter, kill)
				time.Sleep(time.Nanosecond) // a kill without delay comes before the answer
			}
		}
		return response, err
	})
	f.book.note("%v is applied on %s, where a call takes %v %s", run.commit, h.name, run.lag, strings.Join(flags, " "))
	args := []string{"apply", filepath.Join(f.repo.checkout(run.commit), "deploy.yaml"), "--admin-key", filepath.Join(f.depot.dir, "admin.key")}
	r := h.tryBy(ctx, way, append(args, flags...)...)
	e := ending{applyRun: run, result: r, killed: ctx.Err() != nil}
	f.book.note("the run of %v ends, %s\n%s", run.commit, e.outcome(), strings.ReplaceAll(r.stderr, f.repo.dir+"/", ""))
	return e
}

// tidy deletes the values that the user has knowingly left behind, once a commit is in force. Any others are for the judge to find.
func (f *gitFleet) tidy(endings []ending) {
	f.untidy = f.untidy || slices.ContainsFunc(endings, func(e ending) bool { return e.left })
	if !f.untidy || !f.memory.settled {
		return
	}
	f.untidy = false
	for path := range f.web.tree() {
		if isBelow(path, "/web") && !f.memory.maySelect(path) {
			f.book.note("%v", f.web.run("rm", path, "--wait=all"))
		}
	}
}
