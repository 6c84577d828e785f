package agent_test

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/rollout"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/spec"
)

// remoteReader mirrors /certs, which has the values a and b, from two agents. The second one is cut off.
type remoteReader struct {
	t             *testing.T
	ahead, behind *testAgent
	job           ed25519.PrivateKey // may write
	dir, logFile  string
	setup         mirrors.Setup
}

func newRemoteReader(t *testing.T) remoteReader {
	t.Helper()
	r := newConnectedReader(t)
	r.behind.cutOff()
	return r
}

// newConnectedReader leaves it to the caller to cut the second agent off.
func newConnectedReader(t *testing.T) remoteReader {
	t.Helper()
	job := newKey(t)
	agents := newFleet(t, 2, []string{fmt.Sprint("identity job ", record.KeyOf(job)), "job / rw"}, nil)
	r := remoteReader{t: t, ahead: agents[0], behind: agents[1], job: job, dir: t.TempDir()}
	r.logFile = filepath.Join(t.TempDir(), "log")
	log, err := os.Create(r.logFile)
	r.must(err)
	t.Cleanup(func() { _ = log.Close() })
	r.setup = mirrors.Setup{StateDir: t.TempDir(), Log: slog.New(slog.NewTextHandler(log, nil))}
	for _, path := range []string{"/certs/a", "/certs/b"} {
		r.ahead.mustPut(path, filepath.Base(path))
		r.behind.awaitValue(path)
	}
	return r
}

func (r remoteReader) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r remoteReader) mirror(mode string, agents ...*testAgent) *mirrors.Mirror {
	c, settings := dialAll(r.t, agents...), spec.NewMirror()
	mirrors.ForFiles(c)
	settings.Prefix, settings.Dir, settings.Mode = "/certs", r.dir, mode
	m, err := mirrors.New(&settings, mirrors.Source{Client: c}, r.setup)
	r.must(err)
	return m
}

func (r remoteReader) once(mode string, agents ...*testAgent) {
	r.t.Helper()
	r.must(r.mirror(mode, agents...).Once(r.t.Context()))
}

func (r remoteReader) run(m *mirrors.Mirror) {
	var running sync.WaitGroup
	running.Go(func() { _ = m.Run(r.t.Context()) })
	r.t.Cleanup(running.Wait)
}

// await waits until the files, in the order of their names, have a text.
func (r remoteReader) await(want string) {
	r.t.Helper()
	eventually(r.t, "the files have "+want, func() bool {
		names, _ := filepath.Glob(filepath.Join(r.dir, "?"))
		var all []byte
		for _, name := range names {
			text, _ := os.ReadFile(name)
			all = append(all, text...)
		}
		return string(all) == want
	})
}

// remoteReaders make a mirror and a template that use both agents.
var remoteReaders = map[string]func(remoteReader) *mirrors.Mirror{
	"mirror": func(r remoteReader) *mirrors.Mirror { return r.mirror("pull", r.ahead, r.behind) },
	"template": func(r remoteReader) *mirrors.Mirror {
		settings := config.TemplateConfig{Source: filepath.Join(r.t.TempDir(), "template"), Destination: filepath.Join(r.dir, "t")}
		text := `{{range ls "/certs"}}{{.Value}}{{end}}{{if keyExists "/certs/b"}}{{end}}`
		r.must(os.WriteFile(settings.Source, []byte(text), 0o600))
		m, err := mirrors.NewTemplate(&settings, settings.Destination, mirrors.Source{Client: dialAll(r.t, r.ahead, r.behind)}, r.setup)
		r.must(err)
		return m
	},
}

func TestRemoteReaderDoesNotGoBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	ends := map[string]func(remoteReader){
		"the first agent is back": func(r remoteReader) {
			r.ahead.start()
			r.ahead.mustPut("/certs/c", "C")
			r.await("aC")
		},
		"no agent has the delete": func(r remoteReader) {
			r.must(os.RemoveAll(filepath.Join(r.ahead.config.DataDir, "store")))
			r.ahead.start()
			r.await("abc")
		},
	}
	for kind, reader := range remoteReaders {
		for name, end := range ends {
			t.Run(kind+", "+name, func(t *testing.T) {
				t.Parallel()
				r := newRemoteReader(t)
				r.run(reader(r))
				r.await("ab")
				r.ahead.remove("/certs/b")
				r.await("a")
				r.ahead.stop()
				r.behind.mustPut("/certs/c", "c")
				r.await("ac")
				end(r)
			})
		}
	}
}

func TestRemoteMirrorRemembersDeletesBetweenRuns(t *testing.T) {
	t.Parallel()
	r := newRemoteReader(t)
	r.once("pull", r.ahead, r.behind)
	r.ahead.remove("/certs/b")
	_, _, err := r.mirror("pull", r.ahead, r.behind).Preview(t.Context())
	if saved, _ := filepath.Glob(filepath.Join(r.setup.StateDir, "*.deletes")); err != nil || len(saved) > 0 {
		t.Errorf("a preview has saved %q, %v", saved, err)
	}
	r.once("pull", r.ahead, r.behind)
	r.ahead.stop()
	r.once("pull", r.ahead, r.behind)
	r.await("a")
	r.ahead.start()
	r.ahead.mustPut("/certs/c", "c")
	r.once("pull", r.behind, r.ahead)
	r.await("ac")
}

func TestRemoteMirrorPublishesOverAHiddenValue(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRemoteReader(t)
	r.once("both", r.ahead, r.behind)
	r.must(os.Remove(filepath.Join(r.dir, "b")))
	r.once("both", r.ahead, r.behind)
	r.ahead.stop()
	r.once("both", r.ahead, r.behind)
	r.await("a")
	r.must(os.WriteFile(filepath.Join(r.dir, "b"), []byte("new"), 0o600))
	r.once("both", r.ahead, r.behind)
	if value, err := r.behind.get("/certs/b"); value != "new" {
		t.Errorf("the value is %q, %v", value, err)
	}
}

func TestRemoteMirrorUndoesAVoidDelete(t *testing.T) {
	t.Parallel()
	r := newRemoteReader(t)
	r.behind.stop()
	r.run(r.mirror("pull", r.ahead, r.behind))
	r.await("ab")
	_, err := dialAll(t, r.ahead).WithKey(r.job, "").Delete(t.Context(), "/certs/b")
	r.must(err)
	r.await("a")
	r.ahead.apply(r.policy(2, fmt.Sprint("revoke ", record.KeyOf(r.job))))
	r.await("ab")
}

func TestRemoteMirrorCountsOnlyTheRemovalsOfFinishedRollouts(t *testing.T) {
	t.Parallel()
	r := newRemoteReader(t)
	c := dialAll(t, r.ahead)
	expect := func(files string) {
		t.Helper()
		r.once("pull", r.ahead, r.behind)
		r.await(files)
	}
	begin := func() *rollout.Status {
		expect("ab")
		r.ahead.begin("all", rollout.Change{Path: "/certs/b", Remove: true})
		r.ahead.mustPut(rollout.ReachedPath("/certs"), fmt.Sprintf(`{"hosts":[%q]}`, r.ahead.key))
		expect("a")
		s, err := rollout.Get(t.Context(), c, "/certs")
		r.must(err)
		return s
	}
	r.must(begin().TakeBack(t.Context(), c, "test"))
	r.must(begin().Finish(t.Context(), c))
	expect("a")
	r.ahead.stop()
	expect("a")
}

// awaitLog waits until the mirror has logged a text.
func (r remoteReader) awaitLog(want string) {
	r.t.Helper()
	eventually(r.t, "the log has "+want, func() bool {
		text, _ := os.ReadFile(r.logFile)
		return strings.Contains(string(text), want)
	})
}

// policy returns a policy for both agents with further lines.
func (r remoteReader) policy(serial int, lines ...string) []byte {
	return r.ahead.network.Policy(serial, map[string]record.PublicKey{"web0": r.ahead.key, "web1": r.behind.key}, lines...)
}

// putAsJob gives both agents two values of the job. Only b has an earlier version to fall back to.
func (r remoteReader) putAsJob() {
	r.t.Helper()
	for _, path := range []string{"/certs/b", "/certs/c"} {
		_, err := dialAll(r.t, r.ahead).WithKey(r.job, "").Put(r.t.Context(), path, []byte(strings.ToUpper(filepath.Base(path))))
		r.must(err)
	}
	eventually(r.t, "the second agent has both values", func() bool {
		b, _ := r.behind.get("/certs/b")
		c, _ := r.behind.get("/certs/c")
		return b+c == "BC"
	})
}

func TestRemoteReaderRemembersRevocationsBetweenRuns(t *testing.T) {
	t.Parallel()
	for kind, reader := range remoteReaders {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			r := newConnectedReader(t)
			r.putAsJob()
			r.behind.cutOff()
			r.must(reader(r).Once(t.Context()))
			r.await("aBC")
			r.ahead.apply(r.policy(2, fmt.Sprint("identity job ", record.KeyOf(r.job))))
			r.must(reader(r).Once(t.Context()))
			r.await("ab")

			r.ahead.stop()
			if err := reader(r).Once(t.Context()); err == nil || !strings.Contains(err.Error(), "lacks the policy") {
				t.Errorf("a run with only the outdated agent: %v", err)
			}
			r.await("ab")

			r.ahead.start()
			r.ahead.mustPut("/certs/d", "d")
			r.ahead, r.behind = r.behind, r.ahead // the run begins with the outdated agent
			r.must(reader(r).Once(t.Context()))
			r.await("abd")

			r.ahead.apply(r.policy(3, fmt.Sprint("identity job ", record.KeyOf(r.job)), "job / rw"))
			r.ahead.mustPut("/certs/d", "d")
			r.must(reader(r).Once(t.Context()))
			r.await("aBCd")
		})
	}
}

func TestRemoteReaderKeepsRevokedValuesOut(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	refused := func(r remoteReader) {
		r.awaitLog("lacks the policy")
		r.await("ab")
	}
	ends := map[string]func(r remoteReader, revocation []byte){
		"the policy arrives": func(r remoteReader, revocation []byte) {
			refused(r)
			r.behind.apply(revocation)
			r.behind.mustPut("/certs/d", "d")
			r.await("abd")
		},
		"the first agent is back": func(r remoteReader, _ []byte) {
			refused(r)
			r.ahead.start()
			r.ahead.mustPut("/certs/d", "d")
			r.await("abd")
		},
		"no agent has the policy": func(r remoteReader, _ []byte) {
			refused(r)
			r.must(os.RemoveAll(filepath.Join(r.ahead.config.DataDir, "store")))
			r.ahead.start()
			r.await("aBC")
		},
		"a later policy allows the values": func(r remoteReader, _ []byte) {
			r.behind.apply(r.policy(3, fmt.Sprint("identity job ", record.KeyOf(r.job)), "job / rw"))
			r.await("aBC")
		},
	}
	for kind, reader := range remoteReaders {
		for name, end := range ends {
			t.Run(kind+", "+name, func(t *testing.T) {
				t.Parallel()
				r := newConnectedReader(t)
				r.putAsJob()
				r.behind.cutOff()
				r.run(reader(r))
				r.await("aBC")
				revocation := r.policy(2, fmt.Sprint("identity job ", record.KeyOf(r.job)))
				r.ahead.apply(revocation)
				r.await("ab")
				r.ahead.stop()
				end(r, revocation)
			})
		}
	}
}
