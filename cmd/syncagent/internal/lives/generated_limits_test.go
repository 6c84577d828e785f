package lives

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// limit is an exception to a law. The judge may only excuse what the manual states, so each one quotes it.
type limit struct{ name, quote string }

var limits []*limit

func stated(name, quote string) *limit {
	limits = append(limits, &limit{name, quote})
	return limits[len(limits)-1]
}

var (
	otherProgram = stated("another program has passed the same file",
		"Two programs that read the same file can count as one role")
	otherText = stated("a canary has passed another text of the same write",
		"If one write or rollout changes that text anywhere, the host counts for all of it, even for a default that it overrides")
	severalWrites = stated("a canary has passed another text of several writes at once",
		"So does a host that takes several writes at once")
	canaryUnreachable = stated("the canary was unreachable",
		"the agent is unresponsive or unreachable, or the mirror stopped in the middle of the change | after five minutes, or with the next write")
	neverHeard = stated("a host that was off found nobody who knew of the refusal",
		"It was off when the canary refused the change, and came back while the canary and all waiting hosts were off")
	canaryUnhealthy = stated("the canary was failing before",
		"A failed `on_change` or probe stops the others only if the host was healthy before")
	canaryUnclear = stated("the canary failed with its old files after the rollback",
		"`on_change` or the probe fails with the old files too, or only some files could be written | after 20 seconds")
	ownCheck = stated("a host with a lock ran its own check after that of another had failed",
		"A failed check stops only its own host, and the next one runs its check")
	firstOwnFiles = stated("a new host tried the first files below its own name",
		"A new mirror writes its first files, or takes over existing ones | No waves, but commands can refuse the files")
	resumedProbe = stated("a mirror was stopped during the hold, and repeated or rolled back its command without a check",
		"A command that has run is repeated or rolled back, and its host has held the lock without a break")
	silentInSteps = stated("a rollout went on without a host of an earlier step that had fallen silent",
		"The rollout continues if another host [of its role](rollouts.md#hosts-with-different-roles) has passed")
	leftOut = stated("a rollout left out a host that was off or failing",
		"hosts that were offline or failing or may not read the whole prefix, then get them as an ordinary change")
	absentHost = stated("a good deploy failed while a host was off or cut off",
		"`--wait all` | every host that may read the path")
	markedHost = stated("a good deploy failed while a host was marked for maintenance",
		"If its agent keeps running, stop them with a *mark*")
	failingApplication = stated("a good deploy failed after a command had failed for another cause",
		"If one of the three commands fails, the host *refuses* the change")
	sharedRestart = stated("a restart for the same write or a repair failed the probe of another mirror",
		"They share the lock only for parts of the same write, or while one of them fails")
	reloadWaitsForLock = stated("the reload after a rollout went back waited for the lock",
		"Some files change without waiting: a rollout goes back")
	secondRollout = stated("one of two rollouts was turned away",
		"If two rollouts of one prefix start together, one runs, and the other fails before it changes any file")
	writtenMeanwhile = stated("a deploy failed because its path was written meanwhile",
		"somebody may have written one of its paths in the meantime")
	wronglyBlamed = stated("an application recovered during a rollback, so a good change stayed stopped",
		"If the command now succeeds, the new files were at fault. The mirror does not try them again until you change a value")
	onlyStoppedText = stated("a rollout cannot repair what only a stopped text reads",
		"A rollout cannot repair a value that only the stopped text of a template reads")
	partOfFirstFiles = stated("a rollout cannot repair a part of the first files",
		"Nor can it repair a part of a mirror's first files")
	uncovered = stated("a later change has uncovered a stopped value",
		"If it removes an override or flips a switch, another host can load the value behind it, although one has refused it")
	releasedRest = stated("the repair of one host's file let the next host try its own file of the same write",
		"Any repair also releases the other files of the stopped write")
	expiredMeanwhile = stated("a value expired during the rollout that removes it",
		"somebody may have written one of its paths in the meantime, or its value may have expired")
	namedByRollout = stated("a rollout names a host on which it has not seen its change",
		"The last line names these hosts, and the exit code is still 0")
	noMirror = stated("a wait fails because no host uses the change",
		"`--for triggered` skips hosts without a mirror for the path, and fails if no host has one")
	noCanary = stated("a rollout fails because no host can try it",
		"no connected host uses a changed path and may read the whole prefix")
	keepsNewFiles = stated("an unreachable host keeps the files of a rollout",
		"That host keeps the new files until it reconnects")
	oldTextRefused = stated("a command refuses the old text of a template",
		"A rollout is rolled back | Forced | No waves, but commands can refuse the text")
	namedBeforeHolder = stated("a repair by a rollout names another host than the failing holder of the lock",
		"A rollout whose first step names another host waits for the lock until that step times out")
	lockConfirmed = stated("mirror confirm skips the lock and the check",
		"On this host, the next run skips its restart lock")
	repairDuringProbe = stated("a repair of a failing holder started during the probe of another mirror",
		"The repair of a failing mirror may start while the probe of another mirror runs")
	repairOfSameWrite = stated("the repair of one part of a write shared the lock with the other part",
		"A repair counts as part of the write that it replaces")
	rolloutBeforePart = stated("a mirror loaded a rollout while its part of the write on probe waited for its wave",
		"A mirror whose part of that write still waits for its wave shares the lock too, and may load a rollout with it")
	keepsTurn = stated("a write that ended a probe kept the turn of the write before it",
		"A write that [ends a mirror's own probe](mirrors.md#probe) needs no new turn with the lock")
	shareOfPresent = stated("a percentage in waves left out a host that was off or kept its file",
		"A percentage may leave out hosts that were off when the change began, or whose file it does not alter")
	unseenWayBack = stated("a failed rollout waited for a host that had no value left to report on",
		"The command waits up to ten seconds for them, and that long if it removes the only value of a host")
	noLongerRead = stated("hosts took a write one by one, because their template stopped reading one of its values",
		"For a template, its new text still reads every value of the change")
	sameTextCanary = stated("an added canary whose template kept its text had no hold for files that it was not to test",
		"An added canary of that kind needs no hold")
	savedEdit = stated("an erasure names the saved copy of a local edit",
		"An erasure does not delete the files that syncagent has saved at a repair, a restore, a takeover, a reverted edit or a lost conflict. `set-aside` names them")
	expirySkipsCheck = stated("an expiry skips the check",
		"An expired or revoked value was [removed by force]")
	awaitsOtherPart = stated("a failure was not shown yet, because another mirror of the host lacked its part of the write",
		"The failure counts only when the other parts are in place or refused, or after `timeout`")
)

func TestLimitsOfGeneratedDeploysAreInTheManual(t *testing.T) {
	pages, err := filepath.Glob("../../../../docs/*.md")
	must(t, err)
	var words []string
	for _, page := range pages {
		text, err := os.ReadFile(page)
		must(t, err)
		words = append(words, strings.Fields(string(text))...)
	}
	manual := strings.Join(words, " ")
	for _, l := range limits {
		if !strings.Contains(manual, l.quote) {
			t.Errorf("the manual no longer says %q: quote its new words, or remove the exception %q", l.quote, l.name)
		}
	}
}
