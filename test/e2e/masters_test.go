package e2e

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"syncagent/internal/test/testkit"
	"syncagent/test/process"
)

var masterRounds = flag.Int("masters.rounds", 2, "rounds of TestModel_NoEditIsLostUnnoticed")

// Three users edit, remove and move files while their hosts are cut off, killed and restarted. After each round the hosts meet. The
// model knows only what the users did and saw, and what the status tells them.
func TestModel_NoEditIsLostUnnoticed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	m := newMasters(t)
	for m.round = range *masterRounds {
		m.touched = map[string]*master{}
		m.cut(m.hosts[m.round%len(m.hosts)])
		for range 24 {
			m.step(m.hosts[m.random.IntN(len(m.hosts))])
		}
		for _, h := range m.hosts {
			m.start(h)
			h.Must("peers", "resume")
		}
		process.Eventually(t, m.judge)
	}
	t.Logf("%d edits, %d of them not replaced knowingly; %d reports", m.edits, len(m.owed), len(m.reports))
}

// master is a host with its shared directory.
type master struct {
	*process.Host
	shared    string
	asService bool
	service   *exec.Cmd // nil: none runs
}

// origin says where and when a text was written.
type origin struct {
	host  *master
	name  string
	round int
}

type masters struct {
	t      *testing.T
	random *rand.Rand
	fleet  *process.Fleet
	hosts  []*master

	round, edits int
	owed         map[string]origin  // the texts that nobody has replaced knowingly
	touched      map[string]*master // who has changed each file last in this round
	contested    map[string]bool    // the files that two users have changed in one round
	reports      map[string]bool    // all that a status has said
}

func newMasters(t *testing.T) *masters {
	m := &masters{
		t: t, random: rand.New(rand.NewPCG(testkit.Seed(t), 0)), fleet: process.NewFleet(t, "ann", "bob", "cat"),
		owed: map[string]origin{}, contested: map[string]bool{}, reports: map[string]bool{},
	}
	for i, host := range m.fleet.Hosts {
		h := &master{Host: host, shared: filepath.Join(filepath.Dir(host.Dir), host.Name+"-files"), asService: i == 2}
		if !h.asService {
			h.Configure(fmt.Sprintf("mirrors:\n  - {prefix: /app, dir: %s, mode: both, conflict_copy: %t}\n", h.shared, i == 0))
		}
		m.hosts = append(m.hosts, h)
	}
	m.fleet.StartWith("ann / rw", "bob / rw", "cat / rw")
	m.hosts[0].MustPut("/app/stays", "so that no removal is held")
	for _, h := range m.hosts {
		m.start(h)
	}
	process.Eventually(t, m.judge)
	return m
}

func (m *masters) start(h *master) {
	if h.Agent == nil {
		h.Start()
	}
	if h.asService && h.service == nil {
		h.service, _ = h.Background("mirror", "/app", h.shared, "--mode", "both", "--conflict-copy", "--state-dir", h.shared+"-state")
	}
}

func (m *masters) cut(h *master) {
	m.t.Logf("round %d: %s is cut off", m.round, h.Name)
	h.Must("peers", "pause")
}

func (m *masters) step(h *master) {
	switch n := m.random.IntN(12); {
	case n > 2:
		m.change(h)
	case h.Agent == nil:
		m.t.Logf("%s starts", h.Name)
		m.start(h)
	case n == 0:
		m.t.Logf("%s is killed", h.Name)
		h.Kill()
		if h.service != nil {
			_ = h.service.Process.Kill()
			_ = h.service.Wait()
			h.service = nil
		}
	case h.Status().GetPaused():
		m.t.Logf("%s is back", h.Name)
		h.Must("peers", "resume")
	default:
		m.cut(h)
	}
}

// change edits, removes or moves a file. Each is one rename, so that the user knows exactly which text it has replaced.
func (m *masters) change(h *master) {
	name := fmt.Sprint("page", m.random.IntN(3))
	if m.random.IntN(4) == 0 { // only one user has this file in each round
		name = fmt.Sprint("turn", (slices.Index(m.hosts, h)+m.round)%len(m.hosts))
	}
	file, hand := filepath.Join(h.shared, name), h.shared+"-hand"
	here, text := origin{h, name, m.round}, ""
	verb := []string{"edits", "edits", "edits", "edits", "removes", "moves"}[m.random.IntN(6)]
	waits := m.random.IntN(4) > 0
	var err error
	switch verb {
	case "removes":
		err = os.Rename(file, hand)
	case "moves":
		err = os.Rename(file, filepath.Join(h.shared, fmt.Sprint("moved", m.random.Uint64())))
	default:
		m.edits++
		text = fmt.Sprint("text ", m.edits)
		err = errors.Join(os.WriteFile(hand, []byte(text), 0o644), exchangeOrCreate(hand, file))
	}
	if errors.Is(err, fs.ErrNotExist) && text == "" {
		return
	}
	if err != nil {
		m.t.Fatal(err)
	}
	saw, _ := os.ReadFile(hand) // without one, nothing was replaced
	_ = os.Remove(hand)
	m.t.Logf("%s %s %s: %q -> %q", h.Name, verb, name, saw, text)
	delete(m.owed, string(saw))
	maps.DeleteFunc(m.owed, func(_ string, o origin) bool { return o == here }) // users know what they have just written
	if text != "" {
		m.owed[text] = here
	}
	if last := m.touched[name]; last != nil && last != h {
		m.contested[name] = true
	}
	m.touched[name] = h
	if waits && h.Agent != nil {
		process.Eventually(m.t, func() error { _, err := h.published(); return err })
	}
}

func exchangeOrCreate(from, to string) error {
	for {
		err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
		if !errors.Is(err, fs.ErrExist) {
			return err
		}
		err = unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_EXCHANGE)
		if !errors.Is(err, fs.ErrNotExist) { // else the mirror has just removed it
			return err
		}
	}
}

// published returns the host's files by path, if its store has the same.
func (h *master) published() (map[string]string, error) {
	names, _ := filepath.Glob(filepath.Join(h.shared, "[^.]*"))
	files := map[string]string{}
	for _, name := range names {
		text, _ := os.ReadFile(name)
		files["/app/"+filepath.Base(name)] = string(text)
	}
	values, err := h.List("/app")
	if err == nil && !maps.Equal(files, values) {
		err = fmt.Errorf("%s has the files %q, and the values %q", h.Name, files, values)
	}
	return files, err
}

var (
	reportedName = regexp.MustCompile(`^conflict at /app/(\S+):`)
	keptFile     = regexp.MustCompile(`kept for 30 days in (\S+)$`)
)

// judge returns nil if the hosts agree, and each text that is owed is a file, a copy, or reported and kept.
func (m *masters) judge() error {
	found := map[string]bool{}
	var first map[string]string
	for i, h := range m.hosts {
		files, err := h.published()
		if err != nil {
			return err
		}
		if i == 0 {
			first = files
		}
		s := h.Status()
		if !maps.Equal(files, first) || len(s.GetMirrors()) != 1 || s.GetMirrors()[0].GetState() != "ok" {
			return fmt.Errorf("%s has %q, want %q; its mirrors: %v", h.Name, files, first, s.GetMirrors())
		}
		for _, n := range s.GetNotices() {
			if n.GetCode() == "conflict" {
				m.reports[n.GetMessage()+" "+n.GetHint()] = true
			}
		}
	}
	for report := range m.reports {
		if name := reportedName.FindStringSubmatch(report); name != nil && !m.contested[name[1]] {
			m.t.Fatalf("without concurrent edits: %s", report)
		}
		if kept := keptFile.FindStringSubmatch(report); kept != nil {
			text, _ := os.ReadFile(kept[1])
			found[string(text)] = true
		}
	}
	reports := strings.Join(slices.Sorted(maps.Keys(m.reports)), "\n")
	for path, text := range first {
		found[text] = true
		if strings.Contains(path, ".conflict-") && strings.HasPrefix(path, "/app/turn") {
			m.t.Fatalf("without concurrent edits there is the copy %s", path)
		}
	}
	for text, o := range m.owed {
		if !found[text] {
			return fmt.Errorf("%q, which %s wrote to %s, is lost; the reports:\n%s", text, o.host.Name, o.name, reports)
		}
	}
	return process.Equal(m.fleet.Hosts...)
}
