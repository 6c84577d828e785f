package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"syncagent/agent/rollout"
	"syncagent/test/process"
)

func newSecrets() *secrets { return &secrets{known: map[[window]byte]string{}} }

// mustBeIn waits until the search finds each secret in the files of each host, so that it means something when it finds none later.
func (s *secrets) mustBeIn(t *testing.T, hosts ...*process.Host) {
	t.Helper()
	for _, h := range hosts {
		process.Eventually(t, func() error {
			which := map[string]bool{}
			for place := range s.in(t, h.Dir) {
				_, secret, _ := strings.Cut(place, ": secret ")
				number, _, _ := strings.Cut(secret, ",")
				which[number] = true
			}
			if len(which) != s.count {
				return fmt.Errorf("the files of %s have %d of %d secrets: %v", h.Name, len(which), s.count, which)
			}
			return nil
		})
	}
}

// goneFrom returns an error if any file of a host has a part of a secret.
func (s *secrets) goneFrom(t *testing.T, hosts ...*process.Host) error {
	for _, h := range hosts {
		for place := range s.in(t, h.Dir) {
			return fmt.Errorf("%s has a secret in %s", h.Name, place)
		}
	}
	return nil
}

func (s *secrets) mustBeGone(t *testing.T, hosts ...*process.Host) {
	t.Helper()
	if err := s.goneFrom(t, hosts...); err != nil {
		t.Error(err)
	}
}

// erased is the result of `erase -o json`.
type erased struct {
	Signed bool
	Hosts  []struct {
		Name    string
		Reasons []struct{ Code, Detail string }
	}
	code   int
	stderr string
}

// erase runs the command, with the admin key of the first host of a fleet. It is an error if that ends without a result: --timeout also
// limits each request to the host's own agent.
func erase(h *process.Host, args ...string) (e erased, err error) {
	h.T.Helper()
	var out string
	out, e.stderr, e.code = h.Run(append([]string{"erase", "-y", "-o", "json", "--timeout", "80s"}, args...)...)
	if err := json.Unmarshal([]byte(out), &e); err != nil {
		return e, fmt.Errorf("erase %v: exit code %d, %w\n%s%s", args, e.code, err, out, e.stderr)
	}
	return e, nil
}

func mustErase(h *process.Host, args ...string) erased {
	h.T.Helper()
	e, err := erase(h, args...)
	if err != nil {
		h.T.Fatal(err)
	}
	if e.code != 0 {
		h.T.Fatalf("erase %v: exit code %d\n%s", args, e.code, e.stderr)
	}
	return e
}

// obstacles returns the distinct reasons of all hosts, such as "b:off".
func (e erased) obstacles() string {
	var all []string
	for _, h := range e.Hosts {
		for _, r := range h.Reasons {
			all = append(all, h.Name+":"+r.Code)
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

// eraseUntil repeats the command until it exits with 7 for these obstacles alone.
func eraseUntil(t *testing.T, h *process.Host, path, obstacles string) {
	t.Helper()
	process.Eventually(t, func() error {
		e, err := erase(h, path, "--timeout", "5s")
		if err != nil {
			return err
		}
		if e.code == 0 {
			t.Fatalf("exit code 0, want %s", obstacles)
		}
		if e.code != 7 || e.obstacles() != obstacles {
			return fmt.Errorf("exit code %d with %q, want %q\n%s", e.code, e.obstacles(), obstacles, e.stderr)
		}
		return nil
	})
}

// leak writes a secret, waits until the search finds it on all running hosts, and deletes it.
func leak(t *testing.T, path string, hosts ...*process.Host) *secrets {
	t.Helper()
	s := newSecrets()
	hosts[0].MustPut(path, s.of(64))
	s.mustBeIn(t, hosts...)
	hosts[0].Must("rm", path)
	return s
}

// putFrom writes a value of any size through a file that lies on no host.
func putFrom(h *process.Host, path, value string, flags ...string) {
	h.T.Helper()
	file := filepath.Join(h.T.TempDir(), "value")
	if err := os.WriteFile(file, []byte(value), 0o600); err != nil {
		h.T.Fatal(err)
	}
	h.Must(append([]string{"put", path, "@" + file}, flags...)...)
}

// Host b mirrors the values. Host c has written one that it may not read.
func TestG16_NoFileOfAnyHostHasAnErasedValue(t *testing.T) {
	t.Parallel()
	f := process.NewFleet(t, "a", "b", "c")
	a, b, c := f.Hosts[0], f.Hosts[1], f.Hosts[2]
	files := mirror(b, "/app", "")
	f.StartWith("a / rw", "b / rw", "c /app write")
	s, own := newSecrets(), newSecrets()

	a.MustPut("/app/small", s.of(64))
	batch := map[string]string{"/app/batch/secret": s.of(64)}
	for i := range 40 {
		batch[fmt.Sprint("/app/batch/", i)] = strings.Repeat("public ", 400)
	}
	a.MustBatch(batch)
	padding := strings.Repeat("x", 300<<10)
	putFrom(a, "/app/large", s.of(64)+padding+s.of(64))
	c.MustPut("/app/blind", own.of(64))
	plan := rollout.Plan{Steps: []string{"all"}, Hold: time.Millisecond, Timeout: process.Patience}
	steps := &rollout.Steps{Client: a.Client, Who: "a", Say: t.Logf}
	state, err := steps.Begin(t.Context(), "/app/rolled", plan, []rollout.Change{{Path: "/app/rolled/out", Value: []byte(s.of(64))}})
	if err == nil {
		err = steps.Take(t.Context(), state)
	}
	if err != nil {
		t.Fatal(err)
	}
	token := s.of(64)
	for ttl := 5 * time.Second; ttl < process.Patience; ttl *= 2 { // b has to get it before it expires
		putFrom(a, "/app/token", token, "--ttl", ttl.String(), "--mode", "0600", "--wait", "2", "--timeout", "80s")
		if b.Shows("/app/token", token) == nil {
			break
		}
	}
	s.mustBeIn(t, a, b)
	own.mustBeIn(t, a, b, c)

	a.MustBatch(map[string]string{"/app/small": "rotated", "/app/batch/secret": "", "/app/large": "", "/app/blind": "", "/app/rolled/out": ""})
	process.Eventually(t, func() error { return a.Shows("/app/token", "") })
	before := a.MustList("/")
	for _, path := range []string{"/app/small", "/app/rolled/out"} { // by its name, a path takes its copies in rollouts along
		mustErase(a, path)
	}
	if !mustErase(a, "-r", "/app").Signed || mustErase(a, "-r", "/app").Signed {
		t.Error("want a signature for the first run only")
	}
	s.mustBeGone(t, a, b, c)
	own.mustBeGone(t, a, b, c)

	for _, h := range []*process.Host{a, b} {
		if after := h.MustList("/"); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Errorf("%s shows other values than before", h.Name)
		}
		if alarms := h.Status().GetAlarms(); len(alarms) > 0 {
			t.Errorf("%s: %v", h.Name, alarms)
		}
	}
	if err := process.FileIs(filepath.Join(files, "small"), "rotated"); err != nil {
		t.Error(err)
	}
}

func TestG16_ErasureDisturbsNoWatchAndNoMirror(t *testing.T) {
	t.Parallel()
	f := process.NewFleet(t, "a", "b")
	a, b := f.Hosts[0], f.Hosts[1]
	file := filepath.Join(mirror(b, "/app", trigger(b, "/app", "echo ran")), "key")
	f.StartWith(process.Everything)
	s := newSecrets()
	putFrom(a, "/app/key", s.of(64), "--wait", "all", "--for", "triggered", "--timeout", "80s")
	s.mustBeIn(t, a, b)
	a.Must("put", "/app/key", "rotated", "--wait", "all", "--for", "triggered", "--timeout", "80s")
	runs := len(triggered(b))
	before, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	w := watch(b, "/")
	seen := w.until(t, func(e event) bool { return e.Type == "synced" })
	cursor := seen[len(seen)-1].Cursor

	mustErase(a, "/app/key")
	s.mustBeGone(t, a, b)
	a.MustPut("/next", "v")
	for name, w := range map[string]*watcher{"open": w, "resumed": watch(b, "/", "--since", cursor)} {
		seen := w.until(t, func(e event) bool { return e.Path == "/next" })
		seen = slices.DeleteFunc(seen, func(e event) bool { return e.Type == "synced" })
		if len(seen) != 1 || seen[0].Type != "put" {
			t.Errorf("the %s watch got %v", name, seen)
		}
	}
	after, err := os.Stat(file)
	if err != nil || !os.SameFile(before, after) || len(triggered(b)) != runs {
		t.Errorf("the file was replaced, or its trigger ran: %v, %v", err, triggered(b))
	}
}

func TestG16_MirrorThatRunsAnErasedVersionKeepsItAndSaysSo(t *testing.T) {
	t.Parallel()
	f := process.NewFleet(t, "a", "b")
	a, b := f.Hosts[0], f.Hosts[1]
	dir := filepath.Join(b.Dir, "files")
	b.Configure(fmt.Sprintf("mirrors:\n  - {prefix: /app, dir: %s, check: '! grep -r refused $SYNCAGENT_STAGED'}\n", dir))
	f.StartWith(process.Everything)
	s := newSecrets()
	secret := s.of(64)
	a.MustPut("/app/key", secret)
	process.Eventually(t, func() error { return process.FileIs(filepath.Join(dir, "key"), secret) })
	a.MustPut("/app/key", "refused")
	f.Converge()

	process.Eventually(t, func() error { // a dry run asks each host once, and a busy one counts as off
		e, err := erase(a, "/app/key", "--dry-run")
		if err == nil && !strings.Contains(e.stderr, "b: mirror") {
			err = fmt.Errorf("no warning before the signature:\n%s", e.stderr)
		}
		return err
	})
	eraseUntil(t, a, "/app/key", "b:mirror")
	s.mustBeGone(t, a)
	if err := process.FileIs(filepath.Join(dir, "key"), secret); err != nil {
		t.Error(err)
	}
	a.MustPut("/app/key", "repaired")
	process.Eventually(t, func() error { return s.goneFrom(t, b) })
	mustErase(a, "/app/key")
}

// Host b is off until a new admin key has replaced the one that signed the order, and meets only a.
func TestG16_HostThatWasOffErasesAfterAHandover(t *testing.T) {
	t.Parallel()
	f := process.StartFleet(t, []string{process.Everything}, "a", "b")
	a, b := f.Hosts[0], f.Hosts[1]
	s := leak(t, "/secret", a, b)
	b.Stop()
	eraseUntil(t, a, "/secret", "b:off")
	s.mustBeGone(t, a)
	s.mustBeIn(t, b)

	key := filepath.Join(a.Dir, "new.key")
	a.Must("id", "new", "--out", key)
	if _, errs, code := a.Run("acl", "handover", key, "--cut-off"); code != 7 || !strings.Contains(errs, "signed 1 order") { // no other host has the handover yet
		t.Fatalf("handover: exit code %d\n%s", code, errs)
	}
	b.Start()
	process.Eventually(t, func() error { return s.goneFrom(t, b) })
	if mustErase(a, "/secret", "--admin-key", key).Signed {
		t.Error("the new key has not signed the order in the handover")
	}
}

func TestG16_ErasureWaitsForRoom(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root may mount the small file system that this test fills")
	}
	f := process.NewFleet(t, "a", "b")
	a, b := f.Hosts[0], f.Hosts[1]
	if err := syscall.Mount("tmpfs", b.Data(), "tmpfs", 0, "size=192m"); err != nil {
		t.Skip("no file system can be mounted here:", err)
	}
	t.Cleanup(func() {
		b.Kill()
		if err := syscall.Unmount(b.Data(), syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	b.Env = []string{"SYNCAGENT_STORE_MIN_FREE=16MiB"}
	f.StartWith(process.Everything)
	s := leak(t, "/secret", a, b)
	ballast := filepath.Join(b.Data(), "ballast")
	fill(t, ballast, b.Data(), 24<<20)
	eraseUntil(t, a, "/secret", "b:no-room")
	b.MustPut("/meanwhile", "v")
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	mustErase(a, "/secret")
	s.mustBeGone(t, a, b)
	f.Converge()
}
