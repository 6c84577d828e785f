package lives

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// round is some new commits, and then one run of apply or two that overlap.
type round struct {
	kind     string
	commits  []*commit
	runs     []applyRun
	harmless bool          // it has one run, of the newest commit
	rest     time.Duration // until the next round
}

// applyRun is one `syncagent apply` in the checkout of a commit.
type applyRun struct {
	commit *commit
	host   int           // whose agent it uses
	after  time.Duration // from the start of its round
	lag    time.Duration // of each call to the agent
	leaves bool          // of the two ways that a refusal names for values that are left behind, the user takes the flag

	killAt    int           // it is killed after so many writes; 0: never
	killAfter time.Duration // from that write
}

// team draws what the users of a repository do.
type team struct {
	luck
	names  int       // made so far
	branch []*commit // from the first one to the tip
	fresh  []*commit // that no round has yet
	rounds []round

	deploys []*commit // have had a harmless run
	behind  []*commit // are older than one of those, and the fleet has been shown that
}

// newTeam returns a team that has deployed its first commit.
func newTeam(seed uint64) *team {
	t := &team{luck: newLuck(seed, 0)}
	first := blueprint{release: "r0", timeout: 60, rollback: t.percent(50), narrow: t.percent(70)}
	for i := range 3 * len(appDirs) {
		first.files = append(first.files, t.newFile(appDirs[i%len(appDirs)]))
	}
	t.toTemplate(&first.files[len(appDirs)])
	t.add(first, "start", 0)
	t.deploy()
	return t
}

// drawRounds returns a history. It begins and ends with a harmless run.
func drawRounds(seed uint64) []round {
	t := newTeam(seed)
	deck := []func(){t.advance, t.advance, t.revert, t.squash, t.stale, t.stale, t.overlap, t.overlap, t.kill, t.kill}
	t.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
	for _, chapter := range deck[:6] {
		chapter()
	}
	t.deploy()
	return t.rounds
}

func (t *team) tip() *commit { return t.branch[len(t.branch)-1] }

// name returns a word that occurs once.
func (t *team) name(kind string) string {
	t.names++
	return fmt.Sprint(kind, t.names)
}

func (t *team) newFile(dir string) appFile {
	name := t.name("f")
	return appFile{id: t.names, dir: dir, name: name, word: t.name("w")}
}

func (t *team) toTemplate(f *appFile) { f.list, f.item = t.name("l"), t.name("i") }

// edit changes a blueprint in one way, and says how. The first file of each directory stays there, because git has no empty directories.
func (t *team) edit(b *blueprint) string {
	b.files = slices.Clone(b.files)
	kind := oneOf(t.luck, "change", "add", "delete", "rename", "move", "move", "convert", "convert", "convert", "list", "setting", "prefix")
	if kind == "add" || len(b.files) == len(appDirs) {
		b.files = append(b.files, t.newFile(oneOf(t.luck, appDirs...)))
		return "add " + b.files[len(b.files)-1].destination()
	}
	i := len(appDirs) + t.IntN(len(b.files)-len(appDirs))
	if kind == "list" {
		i = max(i, slices.IndexFunc(b.files, appFile.isTemplate))
	}
	f := &b.files[i]
	was := f.destination()
	switch {
	case kind == "delete":
		b.files = slices.Delete(b.files, i, i+1)
		return "delete " + was
	case kind == "rename":
		f.name = t.name("f")
		return "rename " + was + " to " + f.name
	case kind == "move":
		f.dir = oneOf(t.luck, those(appDirs, func(dir string) bool { return dir != f.dir })...)
		return "move " + was + " to " + f.dir
	case kind == "convert" && f.isTemplate():
		f.list, f.item = "", ""
		return "mirror " + was
	case kind == "convert":
		t.toTemplate(f)
		return "make a template of " + was
	case kind == "list" && f.isTemplate():
		f.list = t.name("l")
		return "move the list of " + was
	case kind == "setting":
		b.timeout++
		return "change a setting of web"
	case kind == "prefix":
		b.release = t.name("r")
		return "move the prefix of web"
	}
	f.word = t.name("w")
	return "change " + was
}

// add commits a blueprint in place of so many commits at the tip.
func (t *team) add(b blueprint, subject string, squashes int) *commit {
	c := &commit{blueprint: b, subject: subject, squashes: squashes, depth: oneOf(t.luck, 0, 0, 0, 1, 2), date: 1e9 + t.IntN(1e9)}
	if len(t.branch) > 0 {
		c.number = t.tip().number + 1
	}
	t.branch = append(t.branch[:len(t.branch)-squashes], c)
	t.fresh = append(t.fresh, c)
	return c
}

// work commits up to three edits.
func (t *team) work() *commit {
	b := t.tip().blueprint
	var edits []string
	for range oneOf(t.luck, 1, 2, 2, 3) {
		edits = append(edits, t.edit(&b))
	}
	return t.add(b, strings.Join(edits, "; "), 0)
}

func (t *team) run(c *commit) applyRun {
	lag := oneOf(t.luck, 0, time.Millisecond, 20*time.Millisecond, 200*time.Millisecond)
	return applyRun{commit: c, host: t.IntN(2), lag: lag, leaves: t.percent(50)}
}

// start adds a round with the commits that are new.
func (t *team) start(kind string, runs ...applyRun) {
	harmless := len(runs) == 1 && runs[0].commit == t.tip()
	t.rounds = append(t.rounds, round{kind, t.fresh, runs, harmless, oneOf(t.luck, 0, 0, 5*time.Second)})
	t.fresh = nil
}

// deploy applies the tip. The fleet can know only those older commits that it has had, or that this checkout has.
func (t *team) deploy() {
	tip := t.tip()
	t.start("alone", t.run(tip))
	shown := t.branch
	if tip.depth > 0 {
		shown = shown[max(0, len(shown)-tip.depth):]
	}
	t.deploys = append(t.deploys, tip)
	t.behind = those(slices.Concat(shown, t.deploys), func(c *commit) bool { return c != tip })
}

// advance applies one commit, or several at once.
func (t *team) advance() {
	for range oneOf(t.luck, 1, 1, 2) {
		t.work()
	}
	t.deploy()
}

// revert applies a commit, and then takes it back.
func (t *team) revert() {
	before := t.tip()
	bad := t.work()
	t.deploy()
	t.add(before.blueprint, fmt.Sprint("revert ", bad), 0)
	t.deploy()
}

// squash applies a branch, and then one commit that replaces it.
func (t *team) squash() {
	t.work()
	b := t.work().blueprint
	t.deploy()
	subject := "squash two commits"
	if t.percent(70) {
		subject += "; " + t.edit(&b)
	}
	t.add(b, subject, 2)
	t.deploy()
}

// stale applies an old checkout.
func (t *team) stale() {
	for len(t.behind) == 0 {
		t.advance()
	}
	t.start("stale", t.run(oneOf(t.luck, t.behind...)))
}

// overlap applies a commit and its child at about the same time, in either order. Some jobs are started twice instead.
func (t *team) overlap() {
	older := t.work()
	newer := older
	if t.percent(85) {
		newer = t.work()
		newer.depth = oneOf(t.luck, 0, 2) // so that it has its parent
	}
	runs := []applyRun{t.run(older), t.run(newer)}
	window := oneOf(t.luck, time.Millisecond, 100*time.Millisecond, 3*time.Second, 10*time.Second)
	runs[oneOf(t.luck, 0, 1, 1)].after = time.Duration(t.Int64N(int64(window)))
	t.start("overlap", runs...)
	if t.percent(50) {
		t.deploy()
	}
}

// kill ends a run in the middle. It is repeated, or the next commit follows.
func (t *team) kill() {
	r := t.run(t.work())
	r.killAt, r.killAfter = oneOf(t.luck, 1, 1, 2, 2, 3), oneOf(t.luck, 0, 0, time.Second)
	t.start("kill", r)
	if t.percent(50) {
		t.deploy()
	}
}
