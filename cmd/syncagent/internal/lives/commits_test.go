package lives

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// A seed makes the history of a git repository and the runs of `apply` that put it in force. The files commits_*_test.go have one part each:
//
//	model      what the user means by a commit, and which commits a fleet may have
//	generator  the commits and runs of a seed
//	git        the repository and its checkouts
//	fleet      two hosts, of which one follows the services file
//	user       how a run is started and killed, and what follows a refusal
//	judge      the laws
//
// The seed does not fix the order of goroutines, so a seed that failed may need some runs to fail again.

var (
	repositoryCount = flag.Uint64("commits", 1, "number of generated repositories, with seeds from -seed on")
	commitsTrace    = flag.Bool("commits.trace", false, "print the history of a generated repository even if it passes")
)

// TestGeneratedCommits is not parallel, because the directories of services are variables of the process.
func TestGeneratedCommits(t *testing.T) {
	testkit.Slow(t)
	first, seen := *firstSeed, tally{}
	if first == 0 {
		first = testkit.Seed(t)
	}
	for seed := first; seed < first+*repositoryCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Logf("to repeat it: go test ./cmd/syncagent/internal/lives -run GeneratedCommits -commits=1 -seed=%d", seed)
			fromToday(t, func(t *testing.T) { judgeRepository(t, drawRounds(seed), seen) })
		})
	}
	t.Log(seen)
}

func TestCommitMovesAPrefixAndMakesATemplate(t *testing.T) {
	testkit.Slow(t)
	users := newTeam(1)
	b := users.tip().blueprint
	b.release, b.files = users.name("r"), slices.Clone(b.files)
	users.toTemplate(&b.files[len(appDirs)+1])
	users.add(b, "move the prefix of web, and make a template of one of its files", 0)
	users.deploy()
	fromToday(t, func(t *testing.T) { judgeRepository(t, users.rounds, tally{}) })
}

// fromToday runs a test in virtual time. That begins in 2000, and the kernel would date all files far in its future.
func fromToday(t *testing.T, test func(*testing.T)) {
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today))
		test(t)
	})
}

// judgeRepository lets a history happen to a fleet, and then applies its last commit to a fresh one.
func judgeRepository(t *testing.T, rounds []round, seen tally) {
	book := &logbook{began: time.Now()}
	t.Cleanup(func() {
		if t.Failed() || *commitsTrace {
			t.Log(book)
		}
	})
	repo := newRepository(t, book)

	old := newGitFleet(t, repo, book, seen)
	for _, r := range rounds {
		for _, c := range r.commits {
			repo.commit(c)
		}
		old.play(r)
	}
	aged := old.state()
	old.retire()

	book.note("a fresh fleet")
	fresh := newGitFleet(t, repo, book, seen)
	fresh.play(rounds[len(rounds)-1])
	if differences := aged.differences(fresh.state()); differences != "" {
		t.Fatalf("law of the fresh fleet: the old one differs from it:%s", differences)
	}
}

// play takes the runs of a round, and ends the test if they break a law.
func (f *gitFleet) play(r round) {
	f.book.note("--- %s", r.kind)
	f.memory.begin(r.runs)
	endings := make([]ending, len(r.runs))
	var runs sync.WaitGroup
	for i, run := range r.runs {
		runs.Go(func() { endings[i] = f.apply(run) })
	}
	runs.Wait()
	for _, e := range endings {
		f.seen.add(r.kind, e.outcome())
	}

	f.memory.end(endings)
	f.tidy(endings)
	broken := slices.Concat(judgeEndings(r, endings), f.memory.judgeState(f.state()))
	if len(broken) == 0 {
		time.Sleep(r.rest)
		broken = f.memory.judgeState(f.state())
	}
	broken = append(broken, f.memory.judgeReloads(f.takeReloads())...)
	for _, law := range broken {
		f.t.Error(law)
	}
	if len(broken) > 0 {
		f.t.FailNow()
	}
}
