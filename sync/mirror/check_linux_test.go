package mirror

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// skipWithoutView skips a test where no namespaces are allowed.
func skipWithoutView(t *testing.T, m *Mirror) {
	t.Helper()
	if notes := m.Status().Notes; len(notes) > 0 {
		t.Skip(notes)
	}
	// A mirror falls back to a check in place, without a note.
	args := []string{"--mount", "true"}
	if os.Geteuid() != 0 {
		args = append([]string{"--map-root-user"}, args...)
	}
	if out, err := exec.Command("unshare", args...).CombinedOutput(); err != nil {
		t.Skipf("this user may not mount: %v: %s", err, out)
	}
}

// A check reads the files by their real names, as `nginx -t` does.
func TestCheckSeesNewFilesUnderTheirNames(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		t.Run(string(swap), func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Swap = swap
			b.src.write(put("/p/same", "1"), put("/p/old", "2"), put("/p/d/gone", "3"), put("/p/d/x", "4"))
			b.mustOnce()
			b.write("foreign", "F")
			b.write("sub,dir:1/foreign", "G")
			if err := os.Symlink("foreign", b.path("link")); err != nil {
				t.Fatal(err)
			}
			seen := b.dir + ".seen"
			b.opt.Check = shell(`cd '` + b.dir + `'; grep -q bad old || exit 0; find -L . -name '.sync*' -prune -o -type f -print | sort | xargs grep -H . > '` + seen + `'; cat >> '` + seen + `'; false`)
			b.src.write(put("/p/old", "bad"), put("/p/new/dir/a", "5"), put("/p/new/dir/b", "6"), put("/p/n", "7"), del("/p/d/gone"))
			m := b.mirror()
			err := m.Once(t.Context())
			skipWithoutView(t, m)
			if !errors.Is(err, ErrIncomplete) {
				t.Errorf("error %v", err)
			}
			want := "./d/x:4\n./foreign:F\n./link:F\n./n:7\n./new/dir/a:5\n./new/dir/b:6\n./old:bad\n./same:1\n./sub,dir:1/foreign:G\n" +
				"/p/d/gone\n/p/n\n/p/new/dir/a\n/p/new/dir/b\n/p/old\n"
			if got, _ := os.ReadFile(seen); string(got) != want {
				t.Errorf("the check saw %s\nwant %s", got, want)
			}
			if _, err := os.Stat(b.path("n")); !os.IsNotExist(err) {
				t.Errorf("a refused file is there: %v", err)
			}
			if got, _ := os.ReadFile(b.path("old")); string(got) != "2" {
				t.Errorf("old has %q", got)
			}
			b.src.write(put("/p/old", "good"))
			b.mustOnce()
			if got, _ := os.ReadFile(b.path("old")); string(got) != "good" {
				t.Errorf("the repair did not arrive: %q", got)
			}
		})
	}
}

func TestCheckOfOneFileSeesItUnderItsName(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.File = "app.cfg"
	b.opt.Check = shell("grep -q good '" + b.path("app.cfg") + "' && grep -q F '" + b.path("other") + "'")
	b.write("other", "F")
	for _, text := range []string{"good", "bad", "good again"} {
		b.src.write(put("/p/app.cfg", text))
		m := b.mirror()
		err := m.Once(t.Context())
		skipWithoutView(t, m)
		if (err != nil) != (text == "bad") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// `nginx -t -p $SYNCAGENT_STAGED` looks there for the first file only. What that includes by an absolute name has to be new as well.
func TestCheckOfStagedFilesSeesWhatTheyInclude(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Check = []string{"true"}
	b.src.write(put("/p/main", b.path("part")), put("/p/part", "old"))
	probe := b.mirror()
	if err := probe.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	skipWithoutView(t, probe)
	program := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(program, []byte("#!/bin/sh\ngrep -q good \"$(cat \"$1/main\")\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	b.opt.Check = shell(program + ` "$SYNCAGENT_STAGED"`)
	for _, text := range []string{"good", "bad", "good again"} {
		b.src.write(put("/p/part", text), put("/p/new/"+text, text))
		if err := b.mirror().Once(t.Context()); (err != nil) != (text == "bad") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// A check that compares the staged files with the present ones must see both.
func TestCheckOfStagedFilesSeesTheOldOnesInPlace(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "old"))
	b.mustOnce()
	b.src.write(put("/p/a", "new"))
	script := filepath.Join(b.state, "check")
	if err := os.WriteFile(script, []byte("#!/bin/sh\ngrep -q old \"$SYNCAGENT_DIR/a\" && grep -q new \"$SYNCAGENT_STAGED/a\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	b.opt.Check = []string{script}
	b.mustOnce()
}

// A check may read a directory with all below it, as Apache's Include does.
func TestCheckSeesEachFileOnce(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		for _, inPlace := range []bool{false, true} {
			if swap == SwapDirectory && inPlace && stateIsApart() {
				continue // the old generation may have to return, and cannot leave its mount
			}
			b := newBench(t)
			b.opt.Swap, b.opt.CheckInPlace = swap, inPlace
			seen := b.dir + ".seen"
			// It finds the variable as a compiled program does, without naming it.
			b.opt.Check = shell(`(grep -rh Listen '` + b.dir + `' | sort; cat "$(printenv SYNCAGENT_"STAGED")/a") > '` + seen + `'`)
			for _, step := range []struct{ path, text, want string }{
				{"/p/a", "Listen 1\n", "Listen 1\nListen 1\n"},
				{"/p/d/b", "Listen 2\n", "Listen 1\nListen 2\nListen 1\n"},
				{"/p/a", "Listen 3\n", "Listen 2\nListen 3\nListen 3\n"},
			} {
				b.src.write(put(step.path, step.text))
				m := b.mirror()
				err := m.Once(t.Context())
				skipWithoutView(t, m)
				if got, _ := os.ReadFile(seen); err != nil || string(got) != step.want {
					t.Errorf("swap %s, in place %t: the check saw %q, want %q: %v", swap, inPlace, got, step.want, err)
				}
			}
		}
	}
}

// withoutSandbox runs the commands of a mirror as on a host that allows no namespaces.
func withoutSandbox(m *Mirror) {
	run := m.run
	m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
		if len(c.Via) > 0 {
			return trigger.Result{Exit: sandbox.ExitFailed, Output: []byte(c.Via[1] + "no room"), Err: errors.New("exit status 125")}
		}
		return run(ctx, c, stdin, env)
	}
}

func TestOnceChecksInPlaceWhatItCannotShow(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap, b.opt.Check = swap, shell("grep -q good '"+b.path("a")+"'")
		for _, step := range []struct{ put, want string }{{"good", "good"}, {"bad", "good"}, {"good again", "good again"}} {
			b.src.write(put("/p/a", step.put))
			m := b.mirror()
			withoutSandbox(m)
			err := m.Once(t.Context())
			got, _ := os.ReadFile(b.path("a"))
			if string(got) != step.want || (err == nil) != (step.put == step.want) || m.Status().Unchecked != "" {
				t.Errorf("swap %s, after %q the file has %q: error %v, status %+v", swap, step.put, got, err, m.Status())
			}
		}
	}
}
