package lives

import (
	"os"
	"strings"
	"testing"
)

// limit is an exception to a law. The judge may only excuse what the manual states, so each one quotes its page.
type limit struct{ name, page, quote string }

var limits []*limit

func stated(name, page, quote string) *limit {
	limits = append(limits, &limit{name, page, quote})
	return limits[len(limits)-1]
}

var (
	otherProgram = stated("another program has passed the same file", "docs/rollouts.md",
		"Two programs that read the same file can count as one role")
	otherText = stated("a canary has passed another text of the same write", "docs/rollouts.md",
		"If one write or rollout changes that text anywhere, the host counts for all of it, even for a default that it overrides")
	severalWrites = stated("a canary has passed another text of several writes at once", "docs/rollouts.md",
		"So does a host that takes several writes at once")
	canaryUnreachable = stated("the canary was unreachable", "docs/mirror-rules.md",
		"the agent is unresponsive or unreachable, or the mirror stopped in the middle of the change | after five minutes, or with the next write")
	neverHeard = stated("a host that was off found nobody who knew of the refusal", "docs/mirror-rules.md",
		"It was off when the canary refused the change, and came back while the canary and all waiting hosts were off")
	canaryUnhealthy = stated("the canary was failing before", "docs/mirror-rules.md",
		"A failed `on_change` or probe stops the others only if the host was healthy before")
	canaryUnclear = stated("the canary failed with its old files after the rollback", "docs/mirror-rules.md",
		"`on_change` or the probe fails with the old files too, or only some files could be written | after 20 seconds")
	ownCheck = stated("a host with a lock ran its own check after that of another had failed", "docs/restart-lock.md",
		"A failed check stops only its own host, and the next one runs its check")
	firstOwnFiles = stated("a new host tried the first files below its own name", "docs/mirror-rules.md",
		"A new mirror writes its first files, or takes over existing ones | No waves, but commands can refuse the files")
	unbrokenLock = stated("old files came back at the very end of a probe, without a check", "docs/restart-lock.md",
		"A command that has run is repeated or rolled back, and its host has held the lock without a break")
	silentInSteps = stated("a rollout went on without a host of an earlier step that had fallen silent", "docs/mirror-rules.md",
		"The rollout continues if another host [of its role](rollouts.md#hosts-with-different-roles) has passed")
	leftOut = stated("a rollout left out a host that was off or failing", "docs/rollouts.md",
		"hosts that were offline or failing or may not read the whole prefix, then get them as an ordinary change")
	absentHost = stated("a good deploy failed while a host was off or cut off", "docs/concepts.md",
		"`--wait all` | every host that may read the path")
	markedHost = stated("a good deploy failed while a host was marked for maintenance", "docs/restart-lock.md",
		"If its agent keeps running, stop them with a *mark*")
	failingApplication = stated("a good deploy failed after a command had failed for another cause", "docs/mirrors.md",
		"If one of the three commands fails, the host *refuses* the change")
	sharedRestart = stated("a restart for the same write or a repair failed the probe of another mirror", "docs/restart-lock.md",
		"They share the lock only for parts of the same write, or while one of them fails")
	reloadWaitsForLock = stated("the reload after a rollout went back waited for the lock", "docs/restart-lock.md",
		"Some files change without waiting: a rollout goes back")
	secondRollout = stated("one of two rollouts was turned away", "docs/rollouts.md",
		"If two rollouts of one prefix start together, one runs, and the other fails before it changes any file")
	writtenMeanwhile = stated("a deploy failed because its path was written meanwhile", "docs/mirror-rules.md",
		"somebody may have written one of its paths in the meantime")
	joinedAtOnce = stated("a host joined before the others had noticed a write", "docs/rollouts.md",
		"A new host that starts within a second of a write may get it untested")
	wronglyBlamed = stated("an application recovered during a rollback, so a good change stayed stopped", "docs/mirrors.md",
		"If the command now succeeds, the new files were at fault. The mirror does not try them again until you change a value")
	onlyStoppedText = stated("a rollout cannot repair what only a stopped text reads", "docs/rollouts.md",
		"A rollout cannot repair a value that only the stopped text of a template reads")
	uncovered = stated("a later change has uncovered a stopped value", "docs/rollouts.md",
		"If it removes an override or flips a switch, another host can load the value behind it, although one has refused it")
	expiredMeanwhile = stated("a value expired during the rollout that removes it", "docs/mirror-rules.md",
		"somebody may have written one of its paths in the meantime, or its value may have expired")
	namedByRollout = stated("a rollout names a host on which it has not seen its change", "docs/rollouts.md",
		"The last line names these hosts, and the exit code is still 0")
	noMirror = stated("a wait fails because no host uses the change", "docs/concepts.md",
		"`--for triggered` skips hosts without a mirror for the path, and fails if no host has one")
	noCanary = stated("a rollout fails because no host can try it", "docs/mirror-rules.md",
		"no connected host uses a changed path and may read the whole prefix")
	keepsNewFiles = stated("an unreachable host keeps the files of a rollout", "docs/mirror-rules.md",
		"That host keeps the new files until it reconnects")
	oldTextRefused = stated("a command refuses the old text of a template", "docs/mirror-rules.md",
		"A rollout is rolled back | Forced | No waves, but commands can refuse the text")
	namedBeforeHolder = stated("a repair by a rollout names another host than the failing holder of the lock", "docs/restart-lock.md",
		"A rollout whose first step names another host waits for the lock until that step times out")
	lockConfirmed = stated("mirror confirm skips the lock and the check", "docs/reference.md",
		"On this host, the next run skips its restart lock")
	expirySkipsCheck = stated("an expiry skips the check", "docs/restart-lock.md",
		"An expired or revoked value was [removed by force]")
)

func TestLimitsOfGeneratedDeploysAreInTheManual(t *testing.T) {
	for _, l := range limits {
		page, err := os.ReadFile("../../../../" + l.page)
		must(t, err)
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), l.quote) {
			t.Errorf("%s no longer says %q: quote its new words, or remove the exception %q", l.page, l.quote, l.name)
		}
	}
}
