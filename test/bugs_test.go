package test

import "strconv"

// bug is a fault that TestPlantedFaultsAreFound plants, and the test that has to find it.
type bug struct {
	name    string
	foundBy finder
	edits   []edit
}

// edit replaces a quoted text. In the new text, BUG is true while the bug is switched on, and SAME is the old text.
type edit struct {
	has  quote
	with string
}

// finder is a test, and flags for its run with the bug.
type finder struct {
	dir, test string
	flags     []string
}

func by(dir, test string) finder { return finder{dir: dir, test: test} }

// simulated is the storms of the simulation of stores, with so many seeds at most.
func simulated(seeds int) finder { return simulation("storm", seeds) }

// lived is its lives, which are judged by what their users wrote.
func lived(seeds int) finder { return simulation("life", seeds) }

func simulation(kind string, seeds int) finder {
	return finder{"crdtstore", "TestSimulationWithAFault", []string{"-sim.only", kind, "-seeds", strconv.Itoa(seeds)}}
}

// story is a test in which the judge of the generated deploys follows a history that is written out. It gets several runs, since the
// order of hosts in waves is random.
func story(test string) finder {
	return finder{"cmd/syncagent/internal/lives", test, []string{"-test.count", "12", "-test.failfast"}}
}

const (
	// Edits of a condition, and of a statement.
	orBug   = "(SAME || BUG)"
	notBug  = "(SAME && !BUG)"
	skipped = "if !BUG { SAME }"
)

// commitFirst is an edit that commits some rows k, v of a turn before the rest.
func commitFirst(which string) edit {
	return edit{`func (l *Loop) commit(r *disk.Rows) error {`, `SAME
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
		{`t.countSegments()`, `SAME; if BUG { t.acknowledge(); time.Sleep(20 * time.Millisecond) }`},
		{"\tt.acknowledge()", skipped},
	}},
	{"acknowledge-unsynced", simulated(100), []edit{{`crdtstore/internal/apply/conclude.go: !own`, orBug}}},
	{"repeat-unsynced", by("crdtstore", "TestG1_RepeatedRelayIsOnDisk"), []edit{{`len(t.repeats) > 0`, notBug}}},
	{"chains-apart", simulated(300), []edit{commitFirst(`k[0] == 'o'`)}},
	{"half-commit", simulated(300), []edit{commitFirst(`k[0] == 's' && part.Len() == 0`)}},
	{"agent-time-back", simulated(300), []edit{{`l.Clock.Set(l.counters.AgentTime)`, skipped}}},
	{"forget-unready", simulated(300), []edit{{`l.unready.Add(u)`, `if BUG { return true, nil }; SAME`}}},
	{"keep-chunks", simulated(300), []edit{{`again || s.pins[ref] > 0`, orBug}}},
	{"renew-less", simulated(300), []edit{{`if !r.block.Fits(w) {`, `if BUG && w.ID()[0]%8 == 0 { continue }; SAME`}}},
	{"drop-held", by("crdtstore", "TestReplacedValueStaysAsLongAsItIsShown"), []edit{{`needed = needed || stays`, `SAME && !BUG`}}},

	// What is dropped for good.
	{"history-by-date", lived(300), []edit{{`until := max(above.Version.HLC.Milli(), s.Hidden) + r.History.Milliseconds()`,
		`SAME; if BUG { until = above.Version.HLC.Milli() + r.History.Milliseconds() }`}}},
	{"delete-goes-first", lived(300), []edit{{`!gone[other.Version.Write] && other.State != view.Void`, notBug}}},
	{"compact-in-doubt", lived(300), []edit{{`func (c *Compactor) checkClock() error {`, `SAME if BUG { return nil };`}}},

	// Erasures.
	{"erased-comes-back", by("crdtstore", "TestG16_RevokedFloorBringsNoSparedVersionBack"), []edit{{`crdtstore/internal/view/resolve.go: if s.Erased`, `SAME && !BUG`}}},
	{"erased-is-taken", by("crdtstore", "TestG16_HostWithTheOrderNeitherSendsNorTakes"), []edit{{`t.erased.Items.Covers(s.PathKey(), v)`, notBug}}},
	{"erased-is-sent", simulated(300), []edit{{`!items.Ends(of.PathKey, of.Version)`, orBug}}},
	{"erased-is-kept", lived(300), []edit{{`l.Open.add(append(paths, t.replaced...))`, skipped}}},
	{"order-ends-shown", simulated(300), []edit{{`s.Version == e.shown`, notBug}}},
	{"erase-in-use", by("crdtstore", "TestG16_SparedVersionIsOnlyForItsMirror"), []edit{{`asked && !inUse:`, `asked && (!inUse || BUG):`}}},

	// Backups and rebuilds.
	{"restore-waits", lived(300), []edit{{`!shown.Waiting[write]`, notBug}}},
	{"backup-omits-silently", lived(300), []edit{{`func (b *backup) damaged() (omitted []Omission, err error) {`, `SAME if BUG { return nil, nil };`}}},
	{"restore-forgets-invited", lived(300), []edit{{`l.foreseen, l.invitedJudged = seen, 0`, skipped}}},
	{"rebuild-ends-at-gap", lived(300), []edit{
		{`before := m.writes[short(id)]`, `if BUG && h.cut { delete(m.writes, short(id)); continue }; SAME`},
		{`s.Own && m.lostBlocks > 0`, notBug},
	}},
	{"rebuild-drops-intact", lived(300), []edit{{`pieces := slices.Clone(m.Damage.Rubble)`, `SAME; if BUG { pieces = nil }`}}},
	{"rebuild-revives", lived(300), []edit{{`!m.stays(s, hidden)`, notBug}}},

	// What a path shows.
	{"write-below", simulated(300), []edit{{`crdtstore/internal/apply/local.go: hlc = max(hlc, top.Version.HLC.Next())`, skipped}}},
	{"winner-by-author", simulated(100), []edit{
		{`crdtstore/internal/view/resolve.go: "errors"`, `SAME; "slices"`},
		{`var out Verdict`, `SAME; if BUG {
			slots = slices.Clone(slots)
			slices.SortStableFunc(slots, func(a, b *Slot) int { return record.CompareKeys(b.Author, a.Author) })
		}`},
	}},
	{"hlc-only", simulated(500), []edit{{`if now == old`, `SAME || BUG && now.Version.HLC == old.Version.HLC`}}},
	{"show-early", simulated(300), []edit{{`v.HLC.Milli() <= max(r.Now, r.Peak)+DueAhead.Milliseconds()`, orBug}}},
	{"show-lacking", simulated(100), []edit{{`s.Lacking && s.Over(r.Now)`, `SAME || s.Lacking && BUG`}}},
	{"show-unready", simulated(100), []edit{{`t.loop.unready.Get(id) == nil`, orBug}}},
	{"forget-wants", simulated(300), []edit{{`return s.loop.Wants.Entries(`, `if BUG { return nil }; SAME`}}},
	{"digest-drift", simulated(100), []edit{
		{`c.ViewDigest = schema.SubDigest(c.ViewDigest, schema.DigestTerm(path, old.Version, entry))`, skipped},
	}},

	// Watches.
	{"feed-overflow", simulated(100), []edit{{`slices.SortFunc(t.feed,`, `if BUG { t.feed = t.feed[:min(len(t.feed), 2)] }; SAME`}}},
	{"bell-lost", by("crdtstore", "TestWatchTellsStateThenChanges"), []edit{{`crdtstore/internal/feed/subscribers.go: Notify(row Row) {`, `SAME if BUG { return };`}}},
	{"trust-cursor", simulated(500), []edit{{`n.runOf(w.number) != w.run`, notBug}}},

	// Rights.
	{"anybody-writes", simulated(100), []edit{{`return t.policy.Allowed(s.Author, s.Tags, s.Version)`, `SAME || BUG`}}},
	{"serve-anybody", simulated(100), []edit{
		{`!policy().MayRead(reader, w.Slots[i].Tags)`, notBug},
		{`!p.MayRead(reader, s.network.Tags(c.Path))`, notBug},
		{`!s.Policy().MayRead(reader, s.network.Tags(sl.Path))`, notBug},
	}},
	{"drop-own", simulated(500), []edit{{`s.Has() && !reads && !s.Own`, `(SAME || BUG && s.Has() && !reads)`}}},
	{"keep-unreadable", simulated(300), []edit{{`s.Has() && !reads && !s.Own`, notBug}}},
	{"skip-rejudge", simulated(100), []edit{{`if !c.Judging() {`, `if BUG { c.Judged = c.Generation }; SAME`}}},
	{"forget-revocations", simulated(500), []edit{
		{`policy, err := l.Judge(set.InForce(), set.Texts())`, `SAME; if BUG { policy, err = l.Judge(set.InForce(), set.Texts()[:1]) }`},
	}},
	{"forget-strangers", simulated(500), []edit{{`!t.policy.Known(author) && !record.IsSighting(tags)`, notBug}}},

	// The network.
	{"admit-strangers", by("p2p", "TestStrangerIsRefused"), []edit{{`if g.role(p) != stranger`, `SAME || BUG`}}},
	{"anybody-on-topic", by("p2p", "TestBootstrapPeerThatIsNoMemberGetsPoliciesOnly"), []edit{{`br.gate.role(p) != member`, notBug}}},
	{"keep-connections", by("p2p", "TestRemovedMemberHearsNoGossip"), []edit{{`n.gate.role(s.id) != s.role`, notBug}}},
	{"diverge-silently", by("p2p", "TestDivergenceIsReported"), []edit{{`blocks := s.sameRounds >= sameRounds`, `SAME && !BUG`}}},
	{"no-redial", by("p2p", "TestRedialAfterRestart"), []edit{
		{`st.began, st.last, st.next = time.Time{}, now, now.Add(delay)`, `SAME; if BUG { st.next = now.Add(24 * time.Hour) }`},
	}},
	{"no-sync", by("p2p", "TestConvergeBySync"), []edit{
		{`if role == member && !s.further`, `SAME && !BUG`},
		{`lacksNothing := sy.holdsAllOf(d.Digest)`, `if BUG { return d, nil }; SAME`},
	}},

	// Files and commands.
	{"rename-before-journal", by("sync/mirror", "TestG8_G9_CrashAtEveryOperation"), []edit{
		{"if err := pl.j.Append(n); err != nil {\n\t\t\treturn errors.Join(err, pl.dir.discard(files))\n\t\t}\n\t\tn = journal.Record{}", skipped},
	}},
	{"forget-marks", by("sync/mirror", "TestG9_TriggerMarkSurvivesAStopBetweenFileAndRun"), []edit{
		{`!slices.Contains(o.Due, t)`, notBug},
	}},
	{"mirror-wake-lost", by("sync/mirror", "TestRunFollowsChanges"), []edit{{"b.open = nil\n\tpause.Wake(b.wake)", `if BUG { b.open = nil; return }; SAME`}}},
	{"mode-not-set", by("sync/mirror", "TestModes"), []edit{{`err = fsys.SetAttrs(f, t.owner, t.group, w.Mode)`, skipped}}},
	{"trust-root", by("sync/mirror", "TestG8_RootSwappedWhileRunning"), []edit{{`func (r *Root) Check() error {`, `SAME if BUG { return nil };`}}},
	{"no-retry", by("sync/trigger", "TestFailureIsRepeatedWithWhatCameMeanwhile"), []edit{{`limitAttempts && last && !stopped`, orBug}}},

	// Waves and rollouts among unequal hosts.
	{"wave-trusts-same-text", story("TestG14_HostWithAnOverrideOpensNoWave"), []edit{{`s.Verdict.Tests = 0`, skipped}}},
	{"rollout-trusts-same-text", by("cmd/syncagent/internal/lives", "TestG13_CanaryWithAnOverrideProvesNothing"), []edit{
		{`reached && mode == api.ModeTemplate`, notBug},
	}},
	{"write-held-after-rollout", story("TestG14_RolloutReleasesTheRestOfTheWriteThatItRepairs"), []edit{{`parts[i].Version = now.Version`, skipped}}},
	{"stopped-text-exempt", by("agent/mirrors/mirrorset", "TestG14_RolloutExemptsOnlyItsOwnVersionFromTheWaves"), []edit{
		{`state.VersionInFiles(view, p.Path) == p.Version`, orBug},
	}},
	{"no-canary-for-loners", by("agent/rollout", "TestG13_EverySetGetsACanaryOfItsOwnRound"), []edit{{`agent/rollout/sets.go: len(rest) > 1`, notBug}}},
	{"repair-stays-refused", story("TestG14_HostWithAPartOfAWriteDoesNotStopItsRepair"), []edit{{`rest[0].Version.HLC > part[0].Version.HLC`, notBug}}},
	{"dropped-value-hangs", story("TestG13_RolloutFlipsASwitchAwayFromAValueThatItChanges"), []edit{{`if _, read := now.Get(path); read`, `SAME || BUG`}}},
	{"service-counts-as-gone", story("TestG13_ServiceOfARestartingAgentIsNotGone"), []edit{{`time.Since(one.gone) < startGrace`, notBug}}},
	{"repair-waits-for-stopped", story("TestG14_RepairedHostWaitsForTheOneThatItHasStopped"), []edit{
		{`!takesNoPart && !comesLater`, `!takesNoPart && (!comesLater || BUG)`},
	}},
	{"parts-wait-for-each-other", story("TestG14_TwoHostsHaveEachRunAnotherPartOfAWrite"), []edit{
		{`others = slices.DeleteFunc(others, waitsFor(asker))`, skipped},
	}},
	{"released-together", story("TestG14_HostsThatCouldNotUseTheirTurnAreNotReleasedTogether"), []edit{{`d.Take && g.turnWasUnused`, notBug}}},
	{"same-text-stays-refused", story("TestG14_RepairLeavesTheStoppedTextOfATemplateTheSame"), []edit{{`madeOf != g.madeOf`, notBug}}},
	{"refusal-outlasts-rollout", story("TestG14_RolloutGoesBackOverThePartThatARefuserHadPassed"), []edit{
		{`slices.Contains(r.passed, p.Path)`, notBug},
	}},

	// The restart lock.
	{"lock-without-check", story("TestG17_ReloadAfterARolloutWentBackFollowsACheck"), []edit{
		{`r := lc.commands.checkLive(ctx, paths)`, `if BUG { c.passed(grant); return c.isClear() }; SAME`},
	}},
	{"lock-unconfirmed", by("internal/restartlock", "TestG17_SimulatedHosts"), []edit{{`*h.Answer != Answer{Asker: own.Version, Own: h.Version}`, notBug}}},
	{"lock-skips-silent", by("internal/restartlock", "TestG17_SimulatedHosts"), []edit{{`return Silent`, `if BUG { return NoCause }; SAME`}}},
	{"lock-forgotten", by("agent/hostlock", "TestG17_HolderKeepsItsLockAndItsGrantOverARestart"), []edit{
		{`saved, err := b.file.Load()`, `if BUG { return nil }; SAME`},
	}},
	{"lock-unmet", by("cmd/syncagent/internal/lives", "TestG17_HostsThatRegisterTogetherExcludeEachOther"), []edit{
		{`r.unmet = r.meet(ctx, stored.ownPath, version)`, skipped},
	}},
}
