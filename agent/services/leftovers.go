//go:build linux && !client

package services

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// The files of a service stay when it ends, and a host that leaves a group often loses the right to read them, too. No mirror would say
// so any more. So the follower reports such files to the agent as a mirror that is held, and removes them when somebody confirms that.
// It also lists their paths, which the agent keeps for the time in which the follower does not run: no erasure of them may be confirmed.

const (
	// leftoverAgain is how often reported files are counted again: the operator may remove them by hand.
	leftoverAgain = time.Minute
	// leftoverLockWait is shorter than the agent's wait for the result of a command.
	leftoverLockWait = 10 * time.Second
	leftoverNamed    = 20     // files in a hold
	leftoverListed   = 10_000 // paths of one service in the list; more count as their whole prefix
	leftoverListWait = 10 * time.Second
)

// leftovers reports the files of ended services that this host may no longer read. Only the lookout uses it.
type leftovers struct {
	agent   *client.Client
	reports map[mirror.StateDir]reporting
	running sync.WaitGroup

	// Of the last look that has succeeded. Nothing else adds such files.
	policy   []byte
	services []Definition
	looked   time.Time
}

// reporting is a report that has been started.
type reporting struct {
	*leftoverReport
	listed *apiv1.HeldFiles_Service
	stop   context.CancelFunc
}

// look starts and ends reports, and lists their files for the agent. The state is locked, so no service ends meanwhile.
func (l *leftovers) look(ctx context.Context, m *memory) error {
	unseen := l.update(ctx, m)
	list := &apiv1.HeldFiles{Incomplete: unseen != nil}
	for _, r := range l.reports {
		if !r.removed.Load() {
			list.Services = append(list.Services, r.listed)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, leftoverListWait)
	defer cancel()
	_, err := l.agent.Mirrors.ReportMirror(ctx, connect.NewRequest(&apiv1.ReportMirrorRequest{HeldFiles: list}))
	if err == nil {
		return unseen
	}
	return errors.Join(unseen, fmt.Errorf("list the files of ended services for the agent: %w", err))
}

// needsRecount reports whether the reported files are due to be counted again.
func (l *leftovers) needsRecount() bool {
	return len(l.reports) > 0 && time.Since(l.looked) > leftoverAgain
}

// update starts and ends reports.
func (l *leftovers) update(ctx context.Context, m *memory) error {
	if slices.Equal(l.policy, m.Policy) && same(l.services, m.Services) && !l.needsRecount() {
		return nil
	}
	states, err := m.endedStates()
	before := l.reports
	l.reports = map[mirror.StateDir]reporting{}
	for _, state := range states {
		left, failed := withdrawnIn(ctx, l.agent, state)
		err = errors.Join(err, failed)
		r, reported := before[state]
		if reported && (failed != nil || slices.Equal(left.Files, r.left.Files)) {
			l.reports[state] = r
			delete(before, state)
		} else if len(left.Files) > 0 {
			l.reports[state] = l.start(ctx, state, m.nameOfEnded(state), left)
		}
	}
	for _, r := range before {
		r.stop()
	}
	if err != nil {
		return fmt.Errorf("look for files of ended services that this host may no longer read: %w", err)
	}
	l.policy, l.services, l.looked = m.Policy, m.Services, time.Now()
	return nil
}

// close ends all reports.
func (l *leftovers) close() {
	for _, r := range l.reports {
		r.stop()
	}
	l.running.Wait()
}

// endedStates returns the state directories of the destinations that no service keeps.
func (m *memory) endedStates() (states []mirror.StateDir, err error) {
	entries, err := os.ReadDir(destinationsDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		state := mirror.StateDir(filepath.Join(destinationsDir(), e.Name()))
		if e.IsDir() && !slices.ContainsFunc(m.Services, func(d Definition) bool { return stateOf(d.To) == state }) {
			states = append(states, state)
		}
	}
	return states, err
}

// nameOfEnded returns the name of the last service of a state directory; empty if that is not known, or another service has it now.
func (m *memory) nameOfEnded(state mirror.StateDir) string {
	for destination, name := range m.Ended {
		if stateOf(destination) == state && !slices.ContainsFunc(m.Services, func(d Definition) bool { return d.Name == name }) {
			return name
		}
	}
	return ""
}

// noteEnded records the names of the services that a trial has ended.
func (m *memory) noteEnded(old []Definition) {
	if m.Ended == nil {
		m.Ended = map[string]string{}
	}
	for _, d := range old {
		m.Ended[d.To] = d.Name
	}
	maps.DeleteFunc(m.Ended, func(destination, _ string) bool { return keeperOf(m.Services, destination) != nil })
	if len(m.Ended) == 0 {
		m.Ended = nil // as it is read
	}
}

// withdrawnIn returns the files of an ended service with values that the policy keeps from this host.
func withdrawnIn(ctx context.Context, agent *client.Client, state mirror.StateDir) (mirror.Leftover, error) {
	left, err := state.Leftover()
	if err != nil || len(left.Files) == 0 {
		return mirror.Leftover{}, err
	}
	var asked []*apiv1.KnownRequest_Version
	var files []string // of each question
	for _, file := range left.Files {
		paths := []string{record.Join(left.Prefix, file)}
		if left.Rendered {
			paths = renderedFrom(state, left)
		}
		for _, path := range paths {
			asked = append(asked, &apiv1.KnownRequest_Version{Path: path, Version: record.Version{}.String()})
			files = append(files, file)
		}
	}
	answers, err := agent.Known(ctx, asked)
	if err != nil {
		return mirror.Leftover{}, err
	}
	left.Files = nil
	for i, a := range answers[:min(len(answers), len(files))] {
		if a.GetDeniedByPolicy() {
			left.Files = append(left.Files, files[i])
		}
	}
	left.Files = slices.Compact(left.Files)
	return left, nil
}

// renderedFrom returns the paths of the values that the file of an ended template may have, sorted. Behind a change that waited or was
// refused, these are more than the template has read last.
func renderedFrom(state mirror.StateDir, left mirror.Leftover) []string {
	paths := slices.AppendSeq(slices.Clone(left.Values), maps.Keys(template.RememberedIn(string(state))))
	slices.Sort(paths)
	return slices.Compact(paths)
}

// leftoverReport speaks for the files of one ended service.
type leftoverReport struct {
	agent *client.Client
	state mirror.StateDir
	left  mirror.Leftover

	removed atomic.Bool // a confirmation has removed the files; it is set while the state is locked
}

func (l *leftovers) start(ctx context.Context, state mirror.StateDir, name string, left mirror.Leftover) reporting {
	r := &leftoverReport{agent: l.agent, state: state, left: left}
	ctx, stop := context.WithCancel(ctx)
	l.running.Go(func() { r.run(ctx, name) })
	return reporting{r, r.listedAs(name), stop}
}

// listedAs returns the entry of the files in the list for the agent.
func (r *leftoverReport) listedAs(name string) *apiv1.HeldFiles_Service {
	var paths []string
	prefix := r.left.Prefix
	if r.left.Rendered {
		prefix, paths = "/", renderedFrom(r.state, r.left)
	} else {
		for _, file := range r.left.Files {
			paths = append(paths, record.Join(prefix, file))
		}
	}
	if len(paths) > leftoverListed {
		return &apiv1.HeldFiles_Service{Dir: r.left.Target, Name: name, Prefix: prefix}
	}
	return &apiv1.HeldFiles_Service{Dir: r.left.Target, Name: name, Paths: paths}
}

// run reports until ctx ends, or the files are removed.
func (r *leftoverReport) run(ctx context.Context, name string) {
	status := &apiv1.Mirror{
		Name: name, Prefix: r.left.Prefix, Dir: r.left.Target, Mode: string(mirror.ModePull), Files: int64(len(r.left.Files)),
		Pending: int64(len(r.left.Files)), State: string(mirror.StateHeld), Cause: alarmcode.CauseEnded,
		LastError: "its service has ended, and has left files with values that the policy no longer lets this host read",
	}
	if r.left.Rendered {
		status.Prefix, status.Mode = "/", api.ModeTemplate
	}
	request := &apiv1.ReportMirrorRequest{Id: rand.Text(), Mirror: status}
	defer func() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		request.Ended = true
		_, _ = r.agent.Mirrors.ReportMirror(last, connect.NewRequest(request)) // the agent also forgets a report that falls silent
	}()
	for ctx.Err() == nil {
		answer, err := r.agent.Mirrors.ReportMirror(ctx, connect.NewRequest(request))
		if request.GetResult().GetRemovals() > 0 {
			return
		}
		request.Answers, request.Result = nil, nil
		if err != nil {
			pause.For(ctx, time.Second) // the agent is away
			continue
		}
		for _, q := range answer.Msg.GetQuestions() { // nobody waits for these files
			request.Answers = append(request.Answers, &apiv1.MirrorAnswer{Path: q.GetPath(), Version: q.GetVersion(), LeftOut: true})
		}
		if command := answer.Msg.GetCommand(); command != nil {
			request.Result = r.do(ctx, command)
		}
	}
}

// do carries out a command of the agent.
func (r *leftoverReport) do(ctx context.Context, c *apiv1.MirrorCommand) *apiv1.MirrorResult {
	result := &apiv1.MirrorResult{Id: c.GetId()}
	var err error
	switch {
	case c.GetListHolds():
		result.Holds = &apiv1.MirrorHolds{Holds: []*apiv1.MirrorHold{r.hold()}}
	case c.GetConfirm():
		result.Removals, err = r.remove(ctx)
	case c.GetStartAnew() != nil:
		err = api.Errorf(api.CodePrecondition, "the service of %s has ended", r.left.Target)
	}
	if e := api.ErrorOf(err); e != nil {
		result.Error = &apiv1.ErrorInfo{Code: string(e.Code), Message: e.Message}
	}
	return result
}

func (r *leftoverReport) hold() *apiv1.MirrorHold {
	h := &apiv1.MirrorHold{Kind: apiv1.MirrorHold_KIND_REMOVALS, Count: int64(len(r.left.Files)), Paths: []string{r.left.Target}}
	if !r.left.Rendered {
		h.Paths = nil
		for _, file := range r.left.Files[:min(len(r.left.Files), leftoverNamed)] {
			h.Paths = append(h.Paths, record.Join(r.left.Prefix, file))
		}
	}
	return h
}

// remove removes the reported files, unless a service has taken them over since, and returns their number.
func (r *leftoverReport) remove(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, leftoverLockWait)
	defer cancel()
	lock, err := lockState(ctx)
	if err != nil {
		return 0, err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	if err := r.state.RemoveEnded(r.left.Files); err != nil {
		return 0, fmt.Errorf("remove the files of %s: %w", r.left.Target, err)
	}
	r.removed.Store(true)
	return int64(len(r.left.Files)), nil
}
