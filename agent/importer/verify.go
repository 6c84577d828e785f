package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/shell"
	"syncagent/internal/unary"
)

// An import writes only what differs on its own host, and a wait is content with a later version of a path. So after the wait, the
// prefix may hold a mixture with writes that the import has not seen. If these are earlier, no order of the commands explains that,
// and the import fails. Later writes are entitled to win. Of two imports that mix, the one that has written last therefore fails.

// intent is what an import with --wait remembers for Verify.
type intent struct {
	values batch.Spool // "STATE PATH", see stateOf; of two lines for one path the later counts
	cursor string      // of its first look at the store; empty: unknown
	end    string      // the HLC of its last write, or else of the end of its comparison; empty: unknown
	doubt  error       // the first reason why Verify may miss a difference
	late   error       // the first such reason that passes, so that a repetition can be sure

	deadline time.Time // of Verify's wait for values that are on their way
}

// arrivalPoll is the pause between two looks for values that are on their way.
const arrivalPoll = 100 * time.Millisecond

// awaitArrival pauses before the next look. It returns false if the time is up.
func (i *Importer) awaitArrival(ctx context.Context) bool {
	return time.Now().Before(i.intent.deadline) && pause.For(ctx, arrivalPoll)
}

// stateOf returns a word for a content and a mode. Without a mode, it is the beginning of the words for all modes.
func stateOf(sum [sha256.Size]byte, mode *uint32) string {
	if mode == nil {
		return fmt.Sprintf("%x:", sum[:16])
	}
	return fmt.Sprintf("%x:%04o", sum[:16], *mode)
}

// intend notes that a path is to show what a put gives it, whether or not that had to be sent. A value with an expiry may be gone by then.
func (i *Importer) intend(put *apiv1.PutRequest, sum [sha256.Size]byte) {
	if i.Waiter != nil && put.GetExpires() == nil {
		i.intent.values.Add(stateOf(sum, modeOf(put)) + " " + put.GetPath())
	}
}

// intendLarge is intend for a large value that was just written. The agent has its hash.
func (i *Importer) intendLarge(ctx context.Context, put *apiv1.PutRequest, version string) {
	if i.Waiter == nil || put.GetExpires() != nil {
		return
	}
	r, err := unary.Call(ctx, i.Timeout, i.Agent.KV.History, &apiv1.HistoryRequest{Path: put.GetPath(), Version: version})
	if err != nil || len(r.GetEntries()) == 0 || r.GetEntries()[0].GetDropped() {
		i.doubt(errUnseen(put.GetPath()))
		i.intent.values.Add(" " + put.GetPath()) // any state will do
		return
	}
	i.intend(put, shownBy(r.GetEntries()[0]).sum)
}

// noteEnd sets the moment that divides earlier writes from later ones. It is the agent's time, since the command may run elsewhere.
func (i *Importer) noteEnd(ctx context.Context) {
	if i.Waiter == nil {
		return
	}
	for version := range i.Waiter.Writes() {
		hlc, _, _ := strings.Cut(version, "-")
		i.intent.end = max(i.intent.end, hlc)
	}
	if i.intent.end == "" {
		const anyPath = "/.syncagent" // one without versions, which could be ahead of the clock
		r, err := unary.Call(ctx, i.Timeout, i.Agent.KV.Clock, &apiv1.ClockRequest{Paths: []string{anyPath}})
		i.intent.end = r.GetHlc()
		i.doubt(err)
	}
}

// doubt notes a reason why Verify cannot be sure. It ignores nil.
func (i *Importer) doubt(err error) {
	i.intent.doubt = cmp.Or(i.intent.doubt, err)
	if api.CodeOf(err) == api.CodeReplicas {
		i.intent.late = cmp.Or(i.intent.late, err)
	}
}

// doubtAwaited notes the values that a list lacks because they have not arrived. A new host that waits for no other need not know them.
func (i *Importer) doubtAwaited(gaps *apiv1.Gaps, values bool) {
	err := api.AwaitedError(i.prefix, gaps, values)
	i.doubt(err)
	if !gaps.GetNotSynced() {
		i.intent.late = cmp.Or(i.intent.late, err)
	}
}

func errUnseen(path string) error { return fmt.Errorf("this host does not show %s", path) }

// Verify follows an Await that has succeeded. It fails if the prefix differs from the input because of an earlier write, or if a
// host or value is too late to tell. It warns of later writes, and of paths that it may not compare.
func (i *Importer) Verify(ctx context.Context) error {
	if i.Waiter == nil {
		return nil
	}
	i.intent.deadline = time.Now().Add(i.Waiter.CatchUpTime())
	i.doubt(i.Waiter.CatchUpWithAwaited(ctx, i.prefix))
	found := differences{}
	i.doubt(i.findDifferences(ctx, found))
	if err := ctx.Err(); err != nil {
		return err
	}
	var earlier, later batch.Named
	example := ""
	for _, path := range slices.Sorted(maps.Keys(found)) {
		e := found[path]
		switch {
		case e == nil:
			i.doubt(errUnseen(path))
		case e.GetHlc() <= i.intent.end:
			earlier.Add(describe(e))
		default:
			later.Add(describe(e))
			example = cmp.Or(example, path)
		}
	}
	if later.Count > 0 {
		i.User.Warn("%s differs from the input, because of a later write: %s", i.prefix, later)
		i.User.Hint("`syncagent history %s` lists the versions of the first path", shell.Quote(example))
	}
	if earlier.Count > 0 {
		return api.Errorf(api.CodeReplicas, "%s differs from the input, because the import had not seen an earlier write: %s", i.prefix, earlier).
			WithHint("repeat the command: this host knows that write now")
	}
	if i.intent.late != nil {
		return api.Errorf(api.CodeReplicas, "stored, but cannot tell whether other writes have changed %s: %v", i.prefix, api.ErrorOf(i.intent.late)).
			WithHint("repeat the command; `syncagent hosts --connections` shows the connections")
	}
	if i.intent.doubt != nil {
		i.User.Warn("cannot tell whether other writes have changed %s: %v", i.prefix, api.ErrorOf(i.intent.doubt))
	}
	return nil
}

func describe(e *apiv1.Entry) string {
	if e.GetDeleted() && e.GetExpires() == nil {
		return fmt.Sprintf("%s (deleted by %s)", e.GetPath(), api.AuthorOf(e))
	}
	return fmt.Sprintf("%s (written by %s)", e.GetPath(), api.AuthorOf(e))
}

// differences has the version of each path that is not as the input wants it; nil: none is known.
type differences map[string]*apiv1.Entry

// suspects are the paths that Verify has to look at.
type suspects struct {
	all     bool            // every path of the input
	changed map[string]bool // otherwise these
	extra   map[string]bool // values that --delete would delete, unless the input has them
}

func (i *Importer) findDifferences(ctx context.Context, found differences) error {
	s, err := i.findSuspects(ctx)
	if err != nil {
		return err
	}
	err = i.intent.values.EachChunk(batch.MaxPaths, func(lines []string) error {
		states := map[string]string{}
		for _, line := range lines {
			state, path, _ := strings.Cut(line, " ")
			delete(s.extra, path)
			if s.all || s.changed[path] {
				states[path] = state
			}
		}
		return i.compareStates(ctx, states, found)
	})
	if err != nil {
		return err
	}
	for paths := range slices.Chunk(slices.Collect(maps.Keys(s.extra)), batch.MaxPaths) {
		_, err := i.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: i.prefix, Paths: paths}, func(e *apiv1.Entry) error {
			if e.GetExpires() == nil && !e.GetRegistration() { // one that is renewed would fail every repetition
				found[e.GetPath()] = e
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return i.findDeletes(ctx, found)
}

// findSuspects asks the agent what has changed since the import began, so that a small change of a large prefix costs little. If the
// answer may be incomplete, everything is suspect.
func (i *Importer) findSuspects(ctx context.Context) (suspects, error) {
	request := i.checkedNames()
	if !i.Delete {
		request.Check = apiv1.Check_CHECK_ARRIVED
	}
	gaps := i.gaps(ctx, request)
	if i.Delete {
		for gaps.GetNotArrived() > 0 && i.awaitArrival(ctx) { // they are new, or checkDelete would have refused the import
			gaps = i.gaps(ctx, request)
		}
		i.doubt(api.HiddenError(i.prefix, gaps))
		i.doubtAwaited(gaps, false)
	}
	s := suspects{all: true, changed: map[string]bool{}, extra: map[string]bool{}}
	noteExtra := func(e *apiv1.Entry) error {
		if i.mayBeExtra(e) {
			s.extra[e.GetPath()] = true
		}
		return nil
	}
	if i.intent.cursor != "" && gaps.GetNotArrived()+gaps.GetOutdated() == 0 {
		_, err := i.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: i.prefix, ChangedAfter: i.intent.cursor}, func(e *apiv1.Entry) error {
			s.changed[e.GetPath()] = !i.Waiter.IsOwn(e.GetVersion())
			return noteExtra(e)
		})
		s.all = err != nil || len(s.changed) < i.Writer.Sent()
	}
	if !s.all || !i.Delete {
		return s, nil
	}
	_, err := i.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: i.prefix, Names: true}, noteExtra)
	return s, err
}

// mayBeExtra reports whether --delete covers a value, and nothing in memory says that the input has it.
func (i *Importer) mayBeExtra(e *apiv1.Entry) bool {
	path := e.GetPath()
	if !i.Delete || e.GetDeleted() || i.Waiter.IsOwn(e.GetVersion()) || i.census.stored[hashOf(path)] {
		return false
	}
	return i.covers(path) && !record.AnyCovers(i.skipped, path) && !record.HiddenBelow(i.prefix, path)
}

// compareStates notes the paths that do not have their state.
func (i *Importer) compareStates(ctx context.Context, states map[string]string, found differences) error {
	if len(states) == 0 {
		return nil
	}
	for path := range states {
		found[path] = nil
	}
	paths := slices.Sorted(maps.Keys(states))
	for { // a large value follows the news of its write
		gaps := i.gaps(ctx, &apiv1.ListRequest{Prefix: i.prefix, Paths: paths, Check: apiv1.Check_CHECK_ARRIVED})
		if gaps.GetNotArrived()+gaps.GetOutdated() == 0 || !i.awaitArrival(ctx) {
			break
		}
	}
	request := &apiv1.ListRequest{Prefix: i.prefix, Paths: paths, Values: true, Check: apiv1.Check_CHECK_ARRIVED}
	judge := func(gaps *apiv1.Gaps) error {
		i.doubtAwaited(gaps, true)
		return nil
	}
	_, err := i.Agent.CheckedEntries(ctx, request, judge, func(e *apiv1.Entry) error {
		now := shownBy(e)
		if i.Waiter.IsOwn(now.version) || strings.HasPrefix(stateOf(now.sum, &now.mode), states[e.GetPath()]) {
			delete(found, e.GetPath())
			return nil
		}
		e.Value = nil
		found[e.GetPath()] = e
		return nil
	})
	return err
}

// findDeletes finds the versions of the paths that have lost their value.
func (i *Importer) findDeletes(ctx context.Context, found differences) error {
	if !slices.Contains(slices.Collect(maps.Values(found)), nil) {
		return nil
	}
	_, err := i.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: i.prefix, Deleted: true}, func(e *apiv1.Entry) error {
		if known, differs := found[e.GetPath()]; differs && known == nil {
			found[e.GetPath()] = e
		}
		return nil
	})
	return err
}
