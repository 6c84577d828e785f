package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"syncagent/internal/test/testkit"
)

// Everything is the rule by which every host reads and writes everything.
const Everything = "@hosts / rw"

// Fleet is a network of hosts.
type Fleet struct {
	T      testing.TB
	Hosts  []*Host
	Extra  []string // identity lines of members that are no process of ours
	Serial int      // of the policy
}

// NewFleet makes a network of hosts on loopback. Nothing runs yet.
func NewFleet(t testing.TB, names ...string) *Fleet {
	t.Helper()
	return Join(t, NewHosts(t, names...)...)
}

// StartFleet is NewFleet, with all agents started, admitted by these rules, and connected.
func StartFleet(t testing.TB, rules []string, names ...string) *Fleet {
	t.Helper()
	f := NewFleet(t, names...)
	f.StartWith(rules...)
	return f
}

// NewHosts makes hosts that can listen on loopback and belong to no network yet.
func NewHosts(t testing.TB, names ...string) (hosts []*Host) {
	t.Helper()
	parent := TempDir(t)
	for _, name := range names {
		h := NewHost(t, filepath.Join(parent, name))
		h.Listen = loopback(t)
		hosts = append(hosts, h)
	}
	return hosts
}

// Join makes hosts a network as an operator does: init on the first, join on the others. Nothing runs yet.
func Join(t testing.TB, hosts ...*Host) *Fleet {
	t.Helper()
	var token string
	for i, h := range hosts {
		args := []string{"init"}
		if i > 0 {
			args = []string{"join", token}
		}
		args = append(args, "--dir", h.Dir, "--name", h.Name)
		for _, address := range h.Listen {
			args = append(args, "--listen", address)
		}
		last := lastLine(h.Must(args...))
		if i > 0 {
			h.Identity = last
			continue
		}
		token = last
		policy, err := os.ReadFile(filepath.Join(h.Dir, "policy.txt"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(policy)) {
			if words := strings.Fields(line); len(words) > 2 && words[0] == "identity" && words[1] == h.Name {
				h.Identity = strings.Join(words[:3], " ")
			}
		}
	}
	return &Fleet{T: t, Hosts: hosts}
}

func lastLine(out string) string {
	out = strings.TrimSpace(out)
	return out[strings.LastIndexByte(out, '\n')+1:]
}

// loopback returns addresses that only this machine can reach.
func loopback(t testing.TB) []string {
	t.Helper()
	port := testkit.Port(t)
	return []string{fmt.Sprint("/ip4/127.0.0.1/tcp/", port), fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", port)}
}

// FreeAddress returns HOST:PORT for a server on loopback.
func FreeAddress(t testing.TB) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", testkit.Port(t))
}

// StartWith runs all agents, puts these rules in force, and waits until all are connected.
func (f *Fleet) StartWith(rules ...string) {
	f.T.Helper()
	f.Start()
	f.Apply(rules...)
	f.Connect()
}

// Start runs all agents that do not run.
func (f *Fleet) Start() {
	f.T.Helper()
	var g errgroup.Group
	for _, h := range f.Hosts {
		if h.Agent == nil {
			g.Go(h.TryStart)
		}
	}
	if err := g.Wait(); err != nil {
		f.T.Fatal(err)
	}
}

// running returns the hosts whose agents were started.
func (f *Fleet) running() (hosts []*Host) {
	for _, h := range f.Hosts {
		if h.Agent != nil {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// Apply signs a policy of these rules on the first host, where all hosts are members, and waits until it is in force on all
// hosts that run.
func (f *Fleet) Apply(rules ...string) {
	f.T.Helper()
	f.Serial = int(f.Hosts[0].Status().PolicySerial) + 1
	text := fmt.Sprintf("syncagent-policy 1\nserial %d\nformat 1\n", f.Serial)
	group := "group @hosts"
	for _, h := range f.Hosts {
		text += h.Identity + "\n"
		group += " " + h.Name
	}
	text += strings.Join(f.Extra, "\n") + "\n" + group + "\n@hosts peer\n" + strings.Join(rules, "\n") + "\n"
	file := filepath.Join(f.Hosts[0].Dir, "edited.txt")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		f.T.Fatal(err)
	}
	f.Hosts[0].Must("acl", "apply", file, "--drop") // a test that takes a right away means it
	for _, h := range f.running() {
		Eventually(f.T, func() error {
			s, err := h.TryStatus()
			if err == nil && int(s.PolicySerial) != f.Serial {
				err = fmt.Errorf("%s has policy %d, want %d", h.Name, s.PolicySerial, f.Serial)
			}
			return err
		})
	}
}

// Connect waits until every running host is connected to every other one.
func (f *Fleet) Connect() {
	f.T.Helper()
	Eventually(f.T, func() error { return Connected(f.running()...) })
}

// Connected returns an error unless each host is connected to all others.
func Connected(hosts ...*Host) error {
	for _, h := range hosts {
		if n, err := h.Connected(); err != nil || n < len(hosts)-1 {
			return errors.Join(err, fmt.Errorf("%s is connected to %d of %d hosts", h.Name, n, len(hosts)-1))
		}
	}
	return nil
}

// Converge waits until all hosts are equal.
func (f *Fleet) Converge() {
	f.T.Helper()
	Eventually(f.T, func() error { return Equal(f.Hosts...) })
}

// Equal returns an error unless all hosts show the same, have the same blocks and lack nothing. Earlier versions have another
// digest of the blocks.
func Equal(hosts ...*Host) error {
	var view string
	digests := map[string]string{} // by program
	for i, h := range hosts {
		s, err := h.TryStatus()
		if err != nil {
			return err
		}
		if s.NotSynced {
			return fmt.Errorf("%s has not finished its first sync", h.Name)
		}
		if i == 0 {
			view = s.ViewDigest
		}
		if digests[h.Program] == "" {
			digests[h.Program] = s.BlockDigest
		}
		blocks := digests[h.Program]
		if s.ViewDigest != view || s.BlockDigest != blocks || s.MissingEntries > 0 {
			return fmt.Errorf("%s: %d entries, view %.8s, want %.8s, %d blocks, digest %.8s, want %.8s, %d pending, %d missing",
				h.Name, s.Entries, s.ViewDigest, view, s.Blocks, s.BlockDigest, blocks, s.Pending, s.MissingEntries)
		}
	}
	return nil
}

// Eventually waits until a condition holds.
func Eventually(t testing.TB, condition func() error) {
	t.Helper()
	if err := Await(Patience, 50*time.Millisecond, condition); err != nil {
		t.Fatalf("waited %s: %v", Patience, err)
	}
}

// FileIs returns an error unless a file has this content.
func FileIs(name, want string) error {
	got, err := os.ReadFile(name)
	if err == nil && string(got) != want {
		err = fmt.Errorf("%s is %.20q, want %.20q", name, got, want)
	}
	return err
}

// TempDir makes a folder with a short name: the path of a unix socket has room for 107 bytes.
func TempDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "host")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // a command of an agent that was killed may still write
		if err := Await(Patience, 10*time.Millisecond, func() error { return os.RemoveAll(dir) }); err != nil {
			t.Errorf("clean up: %v", err)
		}
	})
	return dir
}
