package mirror

import (
	"errors"
	"testing"
)

// secretBench has mirrored /s/v1/pw to in/pw, inside a directory that publishes to /p. Publish runs that one, and expects no values.
func secretBench(t *testing.T) (b *bench, publish func()) {
	b = pushBench(t, ModePush)
	b.opt.StateDir += "-outer"
	outer := *b
	publish = func() {
		t.Helper()
		_ = outer.twoWay().Once(t.Context()) // it may name the file as a problem
		if _, published := b.src.files["/p/in/pw"]; published {
			t.Fatal("the secret is published")
		}
	}
	b.src.write(put("/s/v1/pw", "one"), put("/s/v2/pw", "two"))
	b.opt = Options{Prefix: "/s/v1", Dir: b.path("in"), StateDir: b.state, File: "pw", Value: true}
	b.mustOnce()
	return b, publish
}

// unshare gives the single file the settings for its whole directory.
func (b *bench) unshare() Single {
	s := Single{StateDir: b.state, Path: "/s/v1/pw", File: b.path("in/pw")}
	must(b.t, s.Unshare())
	b.opt.File, b.opt.Value, b.opt.Include = "", false, onlyFile("pw")
	return s
}

func TestSingleFileStaysPrivateThroughATrial(t *testing.T) {
	t.Parallel()
	for _, wholeDirectory := range []bool{false, true} {
		b, publish := secretBench(t)
		if wholeDirectory {
			b.unshare()
			b.mustOnce()
		}
		state := StateDir(b.state)
		must(t, state.Save(false), state.Release(b.opt.Dir, false))
		publish()
		b.opt = Options{Prefix: "/s/v2", Dir: b.opt.Dir, StateDir: b.state, File: "pw", Value: true}
		b.awaitVerdict()
		publish()
		tried := b.text("in/pw")
		_, err := state.Restore()
		must(t, err)
		publish()
		if value, _ := ValueIn(b.path("in/pw")); tried != "two" || b.text("in/pw") != "one" || value != "/s/v1/pw" {
			t.Errorf("%q was tried, and %q of %s is back", tried, b.text("in/pw"), value)
		}
	}
}

func TestSingleFileKeepsItsFormInsideAnotherMirror(t *testing.T) {
	t.Parallel()
	b, publish := secretBench(t)
	publish()
	s := b.unshare()
	if err := b.once(); !errors.Is(err, ErrHalted) || !s.Shares() || s.HasDirectory() {
		t.Errorf("it shares: %t, %v", s.Shares(), err)
	}
	publish()
}

func TestSingleFileStaysPrivateBetweenItsForms(t *testing.T) {
	t.Parallel()
	b, publish := secretBench(t)
	b.unshare()
	publish()
}

func TestSingleFileStaysPrivateWhileItsHostIsRenamed(t *testing.T) {
	t.Parallel()
	b, publish := secretBench(t)
	b.opt.Prefix, b.opt.Pattern = "/s/v2", "/s/{self}"
	m := b.mirror()
	j := openTestJournal(t, m.journalPath)
	must(t, m.leaveFormerPrefix(j), j.Close())
	publish()
	b.mustOnce()
	if got := b.text("in/pw"); got != "two" {
		t.Errorf("the file has %q", got)
	}
}

func TestSingleFileIsNotPublishedByTheNextMirrorOfItsDirectory(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*bench){
		"it had the directory": func(b *bench) {
			b.unshare()
			b.mustOnce()
			must(t, EndClaim(b.state, "/s/v1/pw", b.opt.Dir))
		},
		"it got the prefix of the directory, and no value": func(b *bench) {
			must(t, EndClaim(b.state, "/s/v1/pw", b.path("in/pw")))
			b.opt.Prefix = "/p"
			b.mustOnce()
		},
	} {
		b, _ := secretBench(t)
		before(b)
		b.opt = Options{Prefix: "/p", Dir: b.opt.Dir, StateDir: b.state + "-next", Mode: ModeBoth}
		b.push()
		if _, published := b.src.files["/p/pw"]; published {
			t.Errorf("%s: the secret is published", name)
		}
	}
}
