package test

import "strconv"

// bug is a fault that TestPlantedFaultsAreFound plants, and the test that has to find it.
type bug struct {
	name    string
	foundBy finder
	edits   []edit
}

// edit replaces a text that stands once in a file. In the new text, BUG is true while the bug is switched on, and SAME is the old text.
type edit struct{ file, has, with string }

// finder is a test, and flags for its run with the bug.
type finder struct {
	dir, test string
	flags     []string
}

func by(dir, test string) finder { return finder{dir: dir, test: test} }

// simulated is the simulation of stores, with so many seeds at most.
func simulated(seeds int) finder {
	return finder{"crdtstore", "TestSimulationWithAFault", []string{"-seeds", strconv.Itoa(seeds)}}
}

const (
	apply   = "crdtstore/internal/apply/"
	resolve = "crdtstore/internal/view/resolve.go"

	// Edits of a condition, and of a statement.
	orBug   = "(SAME || BUG)"
	notBug  = "(SAME && !BUG)"
	skipped = "if !BUG { SAME }"
)

// commitFirst is an edit that commits some rows k, v of a turn before the rest.
func commitFirst(which string) edit {
	return edit{apply + "full.go", `func (l *Loop) commit(r *disk.Rows) error {`, `SAME
	if BUG {
		part := disk.NewRows()
		for k, v := range r.All() {
			if ` + which + ` && v == nil {
				part.Delete([]byte(k))
			} else if ` + which + ` {
				part.Set([]byte(k), v)
			}
		}
		if part.Len() > 0 {
			if err := l.DB.Commit(part); err != nil {
				return err
			}
		}
	}`}
}

var bugs = []bug{
	// What is on the disk.
	{"acknowledge-first", by("test/e2e", "TestG1_Kill9DuringPuts"), []edit{ // it waits as on a slow disk, or a kill would rarely come in between
		{apply + "step.go", `t.countSegments()`, `SAME; if BUG { t.acknowledge(); time.Sleep(20 * time.Millisecond) }`},
		{apply + "conclude.go", "\tt.acknowledge()", skipped},
	}},
	{"acknowledge-unsynced", simulated(100), []edit{{apply + "conclude.go", `!own`, orBug}}},
	{"repeat-unsynced", by("crdtstore", "TestG1_RepeatedRelayIsOnDisk"), []edit{{apply + "conclude.go", `len(t.repeats) > 0`, notBug}}},
	{"chains-apart", simulated(300), []edit{commitFirst(`k[0] == 'o'`)}},
	{"half-commit", simulated(300), []edit{commitFirst(`k[0] == 's' && part.Len() == 0`)}},
	{"agent-time-back", simulated(300), []edit{{apply + "load.go", `l.Clock.Set(l.counters.AgentTime)`, skipped}}},
	{"forget-unready", simulated(300), []edit{{apply + "loadslots.go", `l.unready.Add(u)`, `if BUG { return true, nil }; SAME`}}},
	{"keep-chunks", simulated(300), []edit{{"crdtstore/chunks/chunks.go", `again || s.pins[ref] > 0`, orBug}}},
	{"renew-less", simulated(300), []edit{{"crdtstore/internal/compact/renew.go", `if !next.Fits(w) {`, `if BUG && w.ID()[0]%8 == 0 { continue }; SAME`}}},
	{"drop-held", by("crdtstore", "TestReplacedValueStaysAsLongAsItIsShown"), []edit{{apply + "drop.go", `err != nil || stays`, `SAME && !BUG`}}},

	// What a path shows.
	{"write-below", simulated(300), []edit{{apply + "local.go", `hlc = max(hlc, top.Version.HLC.Next())`, skipped}}},
	{"winner-by-author", simulated(100), []edit{
		{resolve, `"errors"`, `SAME; "slices"`},
		{resolve, `var out Verdict`, `SAME; if BUG {
			slots = slices.Clone(slots)
			slices.SortStableFunc(slots, func(a, b *Slot) int { return record.CompareKeys(b.Author, a.Author) })
		}`},
	}},
	{"hlc-only", simulated(500), []edit{{apply + "settle.go", `if now == old`, `SAME || BUG && now.Version.HLC == old.Version.HLC`}}},
	{"show-early", simulated(300), []edit{{resolve, `v.HLC.Milli() <= r.Now+DueAhead.Milliseconds()`, orBug}}},
	{"show-lacking", simulated(100), []edit{{resolve, `s.Lacking && s.Over(r.Now)`, `SAME || s.Lacking && BUG`}}},
	{"show-unready", simulated(100), []edit{{apply + "turn.go", `t.loop.unready.Get(id) == nil`, orBug}}},
	{"forget-wants", simulated(300), []edit{{"crdtstore/ingest.go", `return s.loop.Wants.Entries(`, `if BUG { return nil }; SAME`}}},
	{"digest-drift", simulated(100), []edit{
		{apply + "settle.go", `c.ViewDigest = schema.SubDigest(c.ViewDigest, schema.DigestTerm(path, old.Version, entry))`, skipped},
	}},

	// Watches.
	{"feed-overflow", simulated(100), []edit{{apply + "feed.go", `slices.SortFunc(t.feed,`, `if BUG { t.feed = t.feed[:min(len(t.feed), 2)] }; SAME`}}},
	{"bell-lost", by("crdtstore", "TestWatchTellsStateThenChanges"), []edit{{apply + "feed.go", `notify() {`, `SAME if BUG { return };`}}},
	{"trust-cursor", simulated(500), []edit{{"crdtstore/watch.go", `n.runOf(w.number) != w.run`, notBug}}},

	// Rights.
	{"anybody-writes", simulated(100), []edit{{apply + "turn.go", `return t.policy.Allowed(s.Author, s.Tags, s.Version)`, `SAME || BUG`}}},
	{"serve-anybody", simulated(100), []edit{
		{"crdtstore/serve.go", `!policy().MayRead(reader, w.Slots[i].Tags)`, notBug},
		{"crdtstore/serve.go", `!p.MayRead(reader, s.network.Tags(c.Path))`, notBug},
		{"crdtstore/chunkwants.go", `!s.Policy().MayRead(reader, s.network.Tags(sl.Path))`, notBug},
	}},
	{"drop-own", simulated(500), []edit{{resolve, `s.Has() && !reads && !s.Own`, `(SAME || BUG && s.Has() && !reads)`}}},
	{"keep-unreadable", simulated(300), []edit{{resolve, `s.Has() && !reads && !s.Own`, notBug}}},
	{"skip-rejudge", simulated(100), []edit{{apply + "rejudge.go", `if !c.Judging() {`, `if BUG { c.Judged = c.Generation }; SAME`}}},
	{"forget-revocations", simulated(500), []edit{
		{apply + "policy.go", `policy, err := l.Judge(in, kept)`, `SAME; if BUG { policy, err = l.Judge(in, []*acl.Signed{in}) }`},
	}},
	{"forget-strangers", simulated(500), []edit{{apply + "invited.go", `!t.policy.Known(author) && !record.IsSighting(tags)`, notBug}}},

	// The network.
	{"admit-strangers", by("p2p", "TestStrangerIsRefused"), []edit{{"p2p/gater.go", `if g.role(p) != stranger`, `SAME || BUG`}}},
	{"anybody-on-topic", by("p2p", "TestBootstrapPeerThatIsNoMemberGetsPoliciesOnly"), []edit{{"p2p/topic.go", `n.gate.role(p) != member`, notBug}}},
	{"keep-connections", by("p2p", "TestRemovedMemberHearsNoGossip"), []edit{{"p2p/policy.go", `n.gate.role(id) != s.role`, notBug}}},
	{"diverge-silently", by("p2p", "TestDivergenceIsReported"), []edit{{"p2p/diverged.go", `blocks := s.sameRounds >= sameRounds`, `SAME && !BUG`}}},
	{"no-redial", by("p2p", "TestRedialAfterRestart"), []edit{
		{"p2p/dial.go", `st.last, st.next = now, now.Add(delay)`, `SAME; if BUG { st.next = now.Add(24 * time.Hour) }`},
	}},
	{"no-sync", by("p2p", "TestConvergeBySync"), []edit{
		{"p2p/session.go", "n.sessions[p] = s\n\tif role == member", `SAME && !BUG`},
		{"p2p/schedule.go", `lacksNothing := n.holdsAllOf(d.Digest)`, `if BUG { return d.Ask, nil }; SAME`},
	}},

	// Files and commands.
	{"rename-before-journal", by("sync/mirror", "TestG8_G9_CrashAtEveryOperation"), []edit{
		{"sync/mirror/apply.go", "if err := s.j.append(n); err != nil {\n\t\t\treturn errors.Join(err, s.discard(files))\n\t\t}\n\t\tn = line{}", skipped},
	}},
	{"forget-marks", by("sync/mirror", "TestG9_TriggerMarkSurvivesAStopBetweenFileAndRun"), []edit{
		{"sync/mirror/apply.go", `!slices.Contains(o.Due, t)`, notBug},
	}},
	{"mirror-wake-lost", by("sync/mirror", "TestRunFollowsChanges"), []edit{{"sync/mirror/follow.go", "b.open = nil\n\tpause.Wake(b.wake)", `if BUG { b.open = nil; return nil }; SAME`}}},
	{"mode-not-set", by("sync/mirror", "TestModes"), []edit{{"sync/mirror/treechange.go", `err = setAttrs(f, t.owner, t.group, w.mode)`, skipped}}},
	{"trust-root", by("sync/mirror", "TestG8_RootSwappedWhileRunning"), []edit{{"sync/mirror/root.go", `func (r *root) check() error {`, `SAME if BUG { return nil };`}}},
	{"no-retry", by("sync/trigger", "TestFailureIsRepeatedWithWhatCameMeanwhile"), []edit{{"sync/trigger/runner.go", `limitAttempts && last && !stopped`, orBug}}},
}
