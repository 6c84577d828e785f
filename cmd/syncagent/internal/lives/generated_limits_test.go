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
	canaryUnhealthy = stated("the canary failed with its old files too", "docs/mirror-rules.md",
		"A failed `on_change` or probe stops the others only if the host was healthy before")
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
	outsideTheSteps = stated("a rollout was interrupted after its last write", "docs/rollouts.md",
		"If you interrupt the command after it has stored the values, that line says `any host outside the steps` instead")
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
