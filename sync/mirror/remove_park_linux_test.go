package mirror

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/trigger"
)

const defaultACLAttribute = "system.posix_acl_default"

// enterACL lets user 12345 enter a directory of mode 0700.
const enterACL = "\x02\x00\x00\x00\x01\x00\x07\x00\xff\xff\xff\xff\x02\x00\x05\x00\x39\x30\x00\x00\x04\x00\x00\x00\xff\xff\xff\xff" +
	"\x10\x00\x05\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"

func (b *bench) setACL(dir, attribute string) {
	if err := unix.Setxattr(b.path(dir), attribute, []byte(enterACL), 0); err != nil {
		b.t.Skip("the file system has no access control lists:", err)
	}
}

// dirSetups are what an operator may do to a directory.
var dirSetups = map[string]func(b *bench, dir string){
	"setgid":      func(b *bench, dir string) { must(b.t, os.Chmod(b.path(dir), fs.ModeSetgid|0o755)) },
	"sticky":      func(b *bench, dir string) { must(b.t, os.Chmod(b.path(dir), fs.ModeSticky|0o755)) },
	"setuid":      func(b *bench, dir string) { must(b.t, os.Chmod(b.path(dir), fs.ModeSetuid|0o755)) },
	"ACL":         func(b *bench, dir string) { b.setACL(dir, aclAttribute) },
	"default ACL": func(b *bench, dir string) { b.setACL(dir, defaultACLAttribute) },
	"group": func(b *bench, dir string) {
		if err := os.Chown(b.path(dir), -1, 12345); err != nil {
			b.t.Skip(err)
		}
	},
}

// setUpFully gives a directory a private mode, both lists and the setgid bit.
func (b *bench) setUpFully(dir string) {
	for _, name := range []string{"setgid", "ACL", "default ACL"} {
		dirSetups[name](b, dir)
	}
}

// dirAttrs describes the modes, owners and lists of directories.
func (b *bench) dirAttrs(dirs ...string) map[string]string {
	all := map[string]string{}
	for _, dir := range dirs {
		var st unix.Stat_t
		must(b.t, unix.Stat(b.path(dir), &st))
		all[dir] = fmt.Sprintf("%o %d:%d", st.Mode, st.Uid, st.Gid)
		for _, attribute := range []string{aclAttribute, defaultACLAttribute} {
			list := make([]byte, 200)
			n, _ := unix.Getxattr(b.path(dir), attribute, list) // -1: there is none
			all[dir] += fmt.Sprintf(" [%x]", list[:max(n, 0)])
		}
	}
	return all
}

// keepsDirs returns a function that requires directories to be as they are now.
func (b *bench) keepsDirs(dirs ...string) (expect func()) {
	want := b.dirAttrs(dirs...)
	return func() {
		b.t.Helper()
		if got := b.dirAttrs(dirs...); !maps.Equal(got, want) {
			b.t.Errorf("the directories have changed:\n got %v\nwant %v", got, want)
		}
	}
}

// nestedBench has the files a and d/e/f/key.
func nestedBench(t *testing.T, swap Swap) *bench {
	b := newBench(t)
	b.opt.Swap = swap
	b.src.write(put("/p/a", "1"), put("/p/d/e/f/key", "2"))
	b.mustOnce()
	return b
}

func (b *bench) needsKey() []string { return []string{"test", "-e", b.path("d/e/f/key")} }

func (b *bench) mustFailOnce() {
	b.t.Helper()
	if b.once() == nil {
		b.t.Fatal("the change has passed")
	}
}

// stopInTrial ends a mirror while the first command for a change runs.
func (b *bench) stopInTrial() {
	b.t.Helper()
	ctx, stop := context.WithCancel(b.t.Context())
	defer stop()
	m := b.mirror()
	m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result {
		stop()
		return trigger.Result{Exit: -1, Err: ctx.Err()}
	}
	if m.Once(ctx) == nil {
		b.t.Fatal("no command has run")
	}
}

func TestRollbackKeepsEachSettingOfADirectory(t *testing.T) {
	t.Parallel()
	for name, setUp := range dirSetups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := nestedBench(t, SwapFiles)
			setUp(b, "d/e")
			expectDirs := b.keepsDirs("d", "d/e", "d/e/f")
			b.opt.Trial = b.needsKey()
			b.src.write(del("/p/d/e/f/key"))
			b.mustFailOnce()
			b.expect(map[string]string{"a": "1", "d/e/f/key": "2"})
			expectDirs()
		})
	}
}

func TestEmptiedDirectoryReturnsAsItWas(t *testing.T) {
	t.Parallel()
	inPlace := func(b *bench) { b.opt.Check, b.opt.CheckInPlace = b.needsKey(), true }
	command := func(b *bench) { b.opt.Trial = b.needsKey() }
	for name, c := range map[string]struct {
		swap     Swap
		test     func(*bench)
		file     string // takes the name of a directory
		restarts bool
	}{
		"a check in place":              {test: inPlace},
		"a restart during that check":   {test: inPlace, restarts: true},
		"a restart during the command":  {test: command, restarts: true},
		"a staged check has passed":     {test: func(b *bench) { b.opt.Check, b.opt.Trial = shell("true"), b.needsKey() }},
		"a file takes its name":         {test: command, file: "d/e"},
		"the same, and a restart":       {test: command, file: "d/e", restarts: true},
		"a file takes the name above":   {test: inPlace, file: "d"},
		"swap":                          {swap: SwapDirectory, test: inPlace},
		"swap, a file and a restart":    {swap: SwapDirectory, test: command, file: "d/e", restarts: true},
		"the command makes a directory": {test: func(b *bench) { b.opt.Trial = shell(`cd "$SYNCAGENT_DIR"; mkdir -p d/e; test -e d/e/f/key`) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := nestedBench(t, c.swap)
			b.setUpFully("d/e")
			expectDirs := b.keepsDirs("d", "d/e", "d/e/f")
			c.test(b)
			if c.file == "" {
				b.src.write(del("/p/d/e/f/key"))
			} else {
				b.src.write(del("/p/d/e/f/key"), put("/p/"+c.file, "a file"))
			}
			if c.restarts {
				b.stopInTrial()
			}
			b.mustFailOnce()
			expectDirs()
			if c.swap == SwapDirectory {
				return
			}
			b.expect(map[string]string{"a": "1", "d/e/f/key": "2"})
			b.opt.Check, b.opt.CheckInPlace, b.opt.Trial = nil, false, shell("true")
			b.mustOnce() // the directories are still the mirror's
			want := b.src.tree()
			if c.file == "" {
				want["d/e/"] = "" // the changed one
			}
			b.expect(want)
		})
	}
}

func TestDirectoryOfOthersReturnsAfterAFileHadItsName(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("d/e/f/key", "2")
	must(t, os.Mkdir(b.path("d/spool"), 0o700))
	b.src.write(put("/p/a", "1"), put("/p/d/e/f/key", "2"))
	b.mustOnce()
	b.setUpFully("d/e")
	expectDirs := b.keepsDirs("d", "d/e", "d/e/f", "d/spool")
	b.opt.Trial = b.needsKey()
	b.src.write(del("/p/d/e/f/key"), put("/p/d", "a file"))
	b.mustFailOnce()
	expectDirs()
	b.opt.Trial = shell("true")
	b.mustOnce()
	b.expect(b.src.tree())
}

func TestChangedDirectoryStaysWithoutFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	setUps := maps.Clone(dirSetups)
	delete(setUps, "setuid") // it means nothing on a directory, and a swap drops it
	setUps["private"] = func(b *bench, dir string) { must(b.t, os.Chmod(b.path(dir), 0o700)) }
	noHiddenName := shell(`! find "$SYNCAGENT_DIR" -name '.syncagent-empty-*' | grep .`)
	for name, setUp := range setUps {
		for _, opt := range []Options{{}, {Trial: noHiddenName}, {Check: noHiddenName}, {Swap: SwapDirectory}} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				b := nestedBench(t, opt.Swap)
				setUp(b, "d/e")
				expectDirs := b.keepsDirs("d", "d/e")
				b.opt.Trial, b.opt.Check = opt.Trial, opt.Check
				for _, change := range []op{del("/p/d/e/f/key"), put("/p/a", "2")} {
					b.src.write(change)
					b.mustOnce()
					expectDirs()
				}
				if _, err := os.Stat(b.path("d/e/f")); err == nil {
					t.Error("the unchanged directory in it has stayed")
				}
				b.src.write(put("/p/d", "a file"))
				b.opt.Trial, b.opt.Check = nil, nil
				b.mustOnce()
			})
		}
	}
}

func TestChangeOfTheParentIsNoChangeOfADirectory(t *testing.T) {
	t.Parallel()
	inherits := func(b *bench) {
		dirSetups["setgid"](b, ".")
		dirSetups["default ACL"](b, ".")
	}
	stops := func(b *bench) {
		must(b.t, os.Chmod(b.dir, 0o755))
		_ = unix.Removexattr(b.dir, defaultACLAttribute) // it may have none
	}
	for name, steps := range map[string][2]func(*bench){"it begins to pass on": {stops, inherits}, "it stops": {inherits, stops}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			must(t, os.MkdirAll(b.dir, 0o755))
			steps[0](b)
			b.src.write(put("/p/a", "1"), put("/p/d/e/f/key", "2"))
			b.mustOnce()
			steps[1](b)
			expectDirs := b.keepsDirs("d", "d/e", "d/e/f")
			b.opt.Trial = b.needsKey()
			b.src.write(del("/p/d/e/f/key"))
			b.stopInTrial()
			b.mustFailOnce()
			expectDirs()
			b.opt.Trial = shell(`! find "$SYNCAGENT_DIR" -mindepth 1 -type d | grep .`)
			b.mustOnce()
			b.expect(map[string]string{"a": "1"})
		})
	}
}

func TestDirectoryStaysIfSomebodyRemovedWhatItInherited(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	must(t, os.MkdirAll(b.dir, 0o755))
	dirSetups["setgid"](b, ".")
	b.src.write(put("/p/a", "1"), put("/p/d/key", "2"))
	b.mustOnce()
	must(t, os.Chmod(b.path("d"), 0o755))
	b.src.write(del("/p/d/key"))
	b.mustOnce()
	b.expect(map[string]string{"a": "1", "d/": ""})
}

func TestRefilledRootGetsItsOldSettings(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := nestedBench(t, swap)
		for _, setUp := range []func(){
			func() { must(t, os.Chmod(b.dir, 0o700)) },
			func() { must(t, os.Chmod(b.dir, 0o755)) },
			func() { b.setUpFully(".") },
		} {
			setUp()
			b.mustOnce()
			expectDirs := b.keepsDirs(".")
			must(t, os.RemoveAll(b.dir))
			b.mustOnce()
			expectDirs()
		}
	}
}

func TestRefilledSubdirectoryGetsItsOldSettings(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := nestedBench(t, swap)
		asNew := b.keepsDirs("d", "d/e", "d/e/f")
		must(t, os.Chmod(b.path("d"), 0o700), os.Chmod(b.path("d/e/f"), 0o750))
		b.mustOnce()
		asChanged := b.keepsDirs("d", "d/e", "d/e/f")
		must(t, os.RemoveAll(b.dir))
		b.mustOnce()
		asChanged()

		// They are empty when the root is lost, and needed again later.
		b.src.write(del("/p/d/e/f/key"))
		b.mustOnce()
		must(t, os.RemoveAll(b.dir))
		b.mustOnce()
		b.mustOnce()
		b.src.write(put("/p/d/e/f/key", "3"))
		b.mustOnce()
		asChanged()

		// Somebody removes them while they are empty.
		b.src.write(del("/p/d/e/f/key"))
		b.mustOnce()
		must(t, os.RemoveAll(b.path("d")), os.RemoveAll(b.path(layout.LiveLink+"/d")))
		b.mustOnce()
		b.src.write(put("/p/d/e/f/key", "4"))
		b.mustOnce()
		asNew()
	}
}

// The test is not parallel, because the umask belongs to the process.
func TestUnchangedDirectoryGoesBeforeTheCommand(t *testing.T) {
	defer unix.Umask(unix.Umask(0o077))
	for name, setUpRoot := range map[string]func(*bench, string){
		"plain": func(*bench, string) {}, "setgid": dirSetups["setgid"], "default ACL": dirSetups["default ACL"],
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			must(t, os.MkdirAll(b.dir, 0o755))
			setUpRoot(b, ".")
			b.src.write(put("/p/a", "1"), put("/p/d/e/f/key", "2"))
			b.mustOnce()
			expectDirs := b.keepsDirs("d", "d/e", "d/e/f")
			b.opt.Trial = shell(`cd "$SYNCAGENT_DIR"; test -e d/e/f/key || ! find . -type d > ../seen`)
			b.src.write(del("/p/d/e/f/key"))
			b.mustFailOnce()
			if seen, _ := os.ReadFile(b.path("../seen")); string(seen) != ".\n" {
				t.Errorf("the command found %q", seen)
			}
			expectDirs()
		})
	}
}

func TestDirectoryThatTheCheckNeedsKeepsItsListsWithoutAView(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	must(t, os.MkdirAll(b.dir, 0o755))
	b.setACL(".", defaultACLAttribute)
	b.src.write(put("/p/a", "1"), put("/p/d/e/f/key", "2"))
	b.mustOnce()
	must(t, unix.Removexattr(b.dir, defaultACLAttribute))
	expectDirs := b.keepsDirs("d", "d/e")
	b.opt.Check = []string{"test", "-d", b.path("d/e")}
	b.src.write(del("/p/d/e/f/key"))
	m := b.mirror()
	withoutSandbox(m)
	must(t, m.Once(t.Context()))
	b.expect(map[string]string{"a": "1", "d/e/": ""})
	expectDirs()
}

func TestDirectoryOutlastsATrialOfSettingsAsItWas(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := nestedBench(t, swap)
		b.setUpFully("d/e")
		expectDirs := b.keepsDirs("d", "d/e", "d/e/f") // the last one must not inherit from the one above
		b.src.write(del("/p/d/e/f/key"), put("/p/d/e", "a file"))
		b.tryOut(true)
		takeBack(t, b)
		expectDirs()
	}
}

func TestTrialOfSettingsLeavesNoParkedDirectory(t *testing.T) {
	t.Parallel()
	b := nestedBench(t, SwapFiles)
	b.src.write(put("/p/d/stays", "3"))
	b.mustOnce()
	b.setUpFully("d/e")
	must(t, StateDir(b.state).Save(false))
	b.opt.Trial = shell(`touch "$SYNCAGENT_DIR/../begun"; sleep 100`)
	b.src.write(del("/p/d/e/f/key"), put("/p/d/e", "a file"))
	stop := b.start(b.mirror())
	eventually(t, "the command runs", func() bool {
		_, err := os.Stat(b.path("../begun"))
		return err == nil
	})
	stop()
	takeBack(t, b)
	b.expect(map[string]string{"a": "1", "d/stays": "3", "d/e/f/key": "2"})
}
