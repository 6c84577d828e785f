package step

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A session that ends when everything is done cannot wait for a turn, and nobody would hear its verdict. With waves it therefore tries no
// change for the others. It is pinned to what they run, like a first fill, even if its directory has files:
//
//	other hosts                                   the directory gets
//	say what they run                             that, but nothing older than its own last good files
//	do not, and a change is known to be stopped   its last good files
//	do not, and no stop is known                  the state of the source

// newsTime is how long other hosts may need to receive a write and to report that it waits. Until then, those of 0.10.0 seem to run it.
const newsTime = 2 * time.Second

// Choice is what FollowOthers has chosen. The zero value is the state of the source, which other hosts run.
type Choice struct {
	LeftOut  []string // the source's paths whose present version the directory does not get, sorted
	Why      string   // it does not
	Keeps    bool     // no change goes live; the session is not pinned
	Unproven bool     // it gets the state of the source, for which no host vouches
	Unsure   error    // of Options.Running
}

// FollowOthers chooses the state for such a session. Call it after each list of the source.
func (s *Stepper) FollowOthers(ctx context.Context) error {
	now := s.o.Journal.Summary()
	s.fills = now.Fill != journal.Filled
	s.now.Pinned, s.now.FillHeld, s.now.Choice = false, "", Choice{}
	shown, own := s.desiredValues(), s.lastGoodValues()

	resume := s.o.Work.Pause() // each host that is asked has a timeout
	pause.For(ctx, untilKnown(shown, own))
	differs, known, unsure := s.o.Running(ctx)
	resume()

	var err error
	choice := Choice{Why: "the hosts with these waves have not passed that", Unsure: unsure}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case unsure != nil && now.Fill == journal.Refill:
		choice.Why = unsure.Error()
		err = s.pinOwn(ctx, true)
	case unsure != nil:
		s.holdFill(unsure.Error())
	case known:
		err = s.pinOthers(ctx, notBehind(own, differs, shown))
	default:
		choice.Unproven = true
	}
	gets := s.desiredValues()
	if s.now.FillHeld != "" {
		gets, choice.Keeps, choice.Why = own, true, s.now.FillHeld
		s.now.FillHeld = "" // the directory need not be empty
	}
	choice.LeftOut = differing(shown, gets)
	s.now.Choice = choice
	return err
}

// Warning says what the user must know of a choice; empty: nothing.
func (c Choice) Warning() string {
	const named = 5
	switch {
	case c.Unproven:
		return "no running mirror with these waves answers, so it takes the newest values"
	case len(c.LeftOut) > named:
		return fmt.Sprintf("it leaves out the last change of %q and %d more paths: %s", c.LeftOut[:named], len(c.LeftOut)-named, c.Why)
	case len(c.LeftOut) > 0:
		return fmt.Sprintf("it leaves out the last change of %q: %s", c.LeftOut, c.Why)
	}
	return ""
}

// Omits reports whether a path of the source is left out.
func (c Choice) Omits(path string) bool {
	_, found := slices.BinarySearch(c.LeftOut, path)
	return found
}

// desiredValues returns the versions that the desired files are made of, by the source's paths.
func (s *Stepper) desiredValues() Values {
	if s.o.Composer != nil {
		return ParseValues(s.desired(s.o.File).MadeOf).Shown()
	}
	values := Values{}
	for _, path := range s.o.Dir.DesiredPaths() {
		values[s.absolute(path)] = s.desired(path).Version
	}
	return values
}

// lastGoodValues is desiredValues for the last good state of the directory.
func (s *Stepper) lastGoodValues() Values {
	good := map[string]journal.Good{}
	if s.o.Journal.Summary().Fill == journal.Filled {
		s.o.Journal.EachBase(func(path string, b plan.Base) { good[path] = journal.Good{Version: b.Version, MadeOf: b.MadeOf} })
	}
	maps.Copy(good, s.o.Journal.LastGood())
	if s.o.Composer != nil {
		return ParseValues(good[s.o.File].MadeOf).Shown()
	}
	values := Values{}
	for path, g := range good {
		if !g.Version.IsZero() && s.o.Takes(path) {
			values[s.absolute(path)] = g.Version
		}
	}
	return values
}

// untilKnown returns how long to wait before other hosts know all that the source shows and the directory lacks.
func untilKnown(shown, own Values) (wait time.Duration) {
	for _, path := range differing(shown, own) {
		v, exists := shown[path]
		if !exists { // a list does not date the deletes
			return newsTime
		}
		wait = max(wait, newsTime-time.Since(v.HLC.Time()))
	}
	return min(wait, newsTime)
}

// notBehind returns differs, which is where other hosts differ from shown, without their versions that are older than own.
//
// If only they have a file, the directory has either passed its delete or has never had it. It gets the file only if it is behind
// them elsewhere, too. Otherwise it is ahead of them, and keeps all that it has.
func notBehind(own, differs, shown Values) Values {
	theirs := maps.Clone(shown)
	maps.Copy(theirs, differs)
	lags := isBehind(own, theirs, shown)
	next, ahead := Values{}, false
	for path, v := range differs {
		passedDelete := !lags && !v.IsZero() && own[path].IsZero() && shown[path].IsZero()
		if passedDelete || own[path].Compare(v) > 0 {
			v = own[path]
		}
		next[path] = v
		ahead = ahead || passedDelete
	}
	for path, v := range own {
		if ahead && theirs[path].IsZero() {
			next[path] = v
		}
	}
	return next
}

// isBehind reports whether other hosts have certainly passed a change that own lacks.
func isBehind(own, theirs, shown Values) bool {
	var newest record.Version
	for path, v := range theirs {
		onlyTheirs := own[path].IsZero() && shown[path].IsZero()
		if !onlyTheirs && v.Compare(own[path]) > 0 {
			return true
		}
		if v.Compare(newest) > 0 {
			newest = v
		}
	}
	for path, v := range own {
		if theirs[path].IsZero() && v.Compare(newest) < 0 { // they have passed a later write, so they had this file and have deleted it
			return true
		}
	}
	return len(own) == 0
}

// differing returns the paths at which two states differ, sorted.
func differing(a, b Values) (paths []string) {
	for path, v := range a {
		if b[path] != v {
			paths = append(paths, path)
		}
	}
	for path := range b {
		if _, both := a[path]; !both {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}
