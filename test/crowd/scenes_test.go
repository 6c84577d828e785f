package crowd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

// scene is something that happens to a fleet that has joined. Scenes work in any order.
type scene struct {
	name string
	play func(*fleet)
}

var scenes = []scene{
	{"rest", (*fleet).rest},
	{"write", (*fleet).write},
	{"wait", (*fleet).wait},
	{"policy", (*fleet).changePolicy},
	{"waves", (*fleet).waves},
	{"everyone", (*fleet).everyoneWrites},
	{"erase", (*fleet).erase},
	{"off", (*fleet).powerOff},
	{"cut", (*fleet).cut},
	{"boot", (*fleet).boot},
}

func (f *fleet) join() {
	f.measure("join: four a second, to the first file", 1, func() {
		f.start(f.hosts, time.Second/4)
		value := newValue()
		process.Eventually(f.t, func() error { return f.writer.Put("/plain/file", value) }) // it may not be admitted yet
		f.await(f.hosts, hasFile("plain", value))
	})
	f.observe("join: afterwards")
	if isStar() { // shops dial and call each other once, which must not count as rest
		f.observe("join: later")
	}
}

func (f *fleet) rest() {
	if isStar() {
		f.restInStar()
		return
	}
	f.observe("rest")
}

func (f *fleet) write() {
	f.measure("write: 2 KB to a file on every host", 10, func() { f.deliver("plain") })
}

func (f *fleet) wait() {
	f.fullNames() // --wait covers only the hosts that the writer knows
	f.measure("wait: put --wait connected", 1, func() { f.putAndWait("plain", "connected") })
	f.measure("wait: put --wait all --for triggered", 3, func() { f.putAndWait("plain", "all") })
	f.measure("wait: hosts", 2, f.hostsAreListed)
	f.measure("wait: peers", 1, f.peersAreConnected)
}

// erase takes back a value that every host has had as a file.
func (f *fleet) erase() {
	f.fullNames()
	secret := f.putAndWait("plain", "all")
	f.putAndWait("plain", "all")
	if !hasBytes(f.t, f.hosts[0].Dir, secret) {
		f.t.Fatal("the search does not find the old value")
	}
	f.measure("erase: until all hosts have confirmed", 1, func() {
		f.writer.Must("erase", "/plain/file", "--yes", "--admin-key", f.adminKey, "--timeout", process.Patience.String())
	})
	for _, h := range f.hosts {
		if hasBytes(f.t, h.Dir, secret) {
			f.t.Errorf("%s still has the old value", h.Name)
		}
	}
}

// hasBytes reports whether a file below a directory contains a text.
func hasBytes(t *testing.T, dir, text string) (found bool) {
	must(t, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && !found {
			var content []byte
			content, err = os.ReadFile(name)
			found = bytes.Contains(content, []byte(text))
		}
		if errors.Is(err, fs.ErrNotExist) { // the agent runs
			return nil
		}
		return err
	}))
	return found
}

var listedAway = regexp.MustCompile(`\saway\s`)

func (f *fleet) peersAreConnected() {
	asked := f.hosts[len(f.hosts)-1]
	if isStar() { // only a hub is connected to all
		asked = f.hosts[0]
	}
	process.Eventually(f.t, func() error {
		if away := len(listedAway.FindAllString(asked.Must("peers"), -1)); away > 0 {
			return fmt.Errorf("peers lists %d hosts as away", away)
		}
		return nil
	})
}

// putAndWait requires that all hosts have the file as soon as the command has succeeded.
func (f *fleet) putAndWait(mirror, whom string) string {
	value := newValue()
	f.writer.Must("put", "/"+mirror+"/file", value, "--wait", whom, "--for", "triggered", "--timeout", process.Patience.String())
	for _, h := range f.hosts {
		must(f.t, hasFile(mirror, value)(h))
	}
	return value
}

// hostsAreListed waits until `hosts` shows the running hosts as ok, and the others as away or silent.
func (f *fleet) hostsAreListed() {
	must(f.t, process.Await(process.Patience, time.Second, func() error {
		rows := f.askHosts()
		for _, h := range f.hosts {
			state := rows[h].GetState()
			right := state == apiv1.HostState_HOST_STATE_OK
			if h.Agent == nil {
				right = state == apiv1.HostState_HOST_STATE_AWAY || state == apiv1.HostState_HOST_STATE_SILENT
			}
			if !right {
				return fmt.Errorf("hosts lists %s as %v", h.Name, rows[h])
			}
		}
		return nil
	}))
}

func (f *fleet) changePolicy() {
	rule := fmt.Sprintf("@hosts /added%d rw\n", f.writer.Status().GetPolicySerial())
	f.measure("policy: one more rule", 1, func() { f.apply(f.writer.Must("acl", "show") + rule) })
}

// apply puts a policy in force, and waits until all hosts have it.
func (f *fleet) apply(text string) {
	file := filepath.Join(f.writer.Dir, "edited.txt")
	must(f.t, os.WriteFile(file, []byte(text), 0o600))
	before := f.writer.Status().GetPolicySerial()
	f.writer.Must("acl", "apply", file, "--yes", "--admin-key", f.adminKey)
	f.await(f.hosts, func(h *process.Host) error {
		if serial := h.Status().GetPolicySerial(); serial <= before {
			return fmt.Errorf("it still has policy %d", serial)
		}
		return nil
	})
}

const narrowRules = `@trusted / rw
@hosts /plain read
@hosts /waved read
@hosts /hosts/{self} read
@hosts /backends/{self} rw`

// narrowPolicy leaves all rights to two hosts, as docs/policy.md does.
func (f *fleet) narrowPolicy() {
	names := f.fullNames()
	everything := regexp.MustCompile(`(?m)^@hosts +/ +rw$`)
	f.measure("narrow: two hosts keep all rights", 1, func() {
		f.writer.Must("acl", "admit", names[f.hosts[0]], names[f.writer], "--group", "@trusted", "--admin-key", f.adminKey)
		f.apply(everything.ReplaceAllString(f.writer.Must("acl", "show"), narrowRules))
	})
}

// ownValues gives each host a value that only it and the trusted hosts may read.
func (f *fleet) ownValues() {
	names := f.fullNames()
	values := map[*process.Host]string{}
	f.measure("narrow: a file for each {self}", 1, func() {
		for _, h := range f.hosts {
			values[h] = newValue()
			f.writer.MustPut("/hosts/"+names[h]+"/file", values[h])
		}
		f.await(f.hosts, func(h *process.Host) error { return hasFile("own", values[h])(h) })
	})
	for _, h := range f.hosts[1:] {
		if shown := len(h.MustList("/hosts")); h != f.writer && shown != 1 {
			f.t.Fatalf("%s shows %d values below /hosts, want only its own", h.Name, shown)
		}
	}
}

func (f *fleet) waves() {
	f.hostsAreListed()
	f.measure("waves: a good change", 1, func() { f.deliver("waved") })
	good := f.putAndWait("waved", "all") // the bad change must not meet a host that is still busy
	bad := "wrong " + newValue()
	f.measure("waves: a bad change", 1, func() {
		f.writer.Must("put", "/waved/file", bad)
		time.Sleep(*window)
		process.Eventually(f.t, func() error {
			if len(f.loaded(bad)) == 0 {
				return errors.New("no host has tried the bad change")
			}
			return nil
		})
	})
	f.observe("waves: while it is stopped")
	f.await(f.hosts, hasFile("waved", good))
	f.measure("waves: the repair", 1, func() { f.deliver("waved") })
	if hosts := f.loaded(bad); len(hosts) != 1 {
		f.t.Fatalf("%v have loaded the bad change, want one host", hosts)
	}
}

// loaded returns the hosts whose command has seen a bad value.
func (f *fleet) loaded(value string) (names []string) {
	for _, h := range f.hosts {
		if strings.Contains(read(f.t, filepath.Join(h.Dir, "loaded")), value) {
			names = append(names, h.Name)
		}
	}
	return names
}

func (f *fleet) everyoneWrites() {
	names := f.fullNames()
	readers := f.hosts
	if f.narrow {
		readers = []*process.Host{f.hosts[0], f.writer}
	}
	f.measure("everyone: a value from each host", 1, func() {
		for i, h := range f.hosts {
			h.Must("put", "/backends/"+names[h], f.net.address(i), "--ttl", "1h")
		}
		f.await(readers, func(h *process.Host) error {
			if shown := len(h.MustList("/backends")); shown != len(f.hosts) {
				return fmt.Errorf("it shows %d backends", shown)
			}
			return nil
		})
	})
}

func (f *fleet) powerOff() {
	first := len(f.hosts) - max(1, len(f.hosts)/10)
	var repairs []func()
	for i := first; i < len(f.hosts); i++ {
		repairs = append(repairs, f.net.separate(f.net.address(i), "all")) // or its kernel would close the connections
		f.hosts[i].Kill()
	}
	f.observe("off: a tenth has no power")
	f.observe("off: later")
	f.measure("off: hosts", 1, f.hostsAreListed)
	f.measure("off: 2 KB to a file on the others", 3, func() { f.deliver("plain") })
	for _, repair := range repairs {
		repair()
	}
	f.measure("off: the power returns", 1, func() {
		f.start(f.hosts[first:], 0)
		f.deliver("plain")
	})
}

func (f *fleet) cut() {
	half := len(f.hosts) / 2
	heal := f.net.separate(firstSite, secondSite)
	f.observe("cut: two halves")
	value := newValue()
	arrived := hasFile("plain", value)
	f.writer.Must("put", "/plain/file", value)
	f.observe("cut: later")
	f.await(f.hosts[:half], arrived)
	for _, h := range f.hosts[half:] {
		if arrived(h) == nil {
			f.t.Fatalf("%s got a value across the cut", h.Name)
		}
	}
	heal()
	f.measure("cut: it heals", 1, func() { f.await(f.hosts, arrived) })
	f.observe("cut: afterwards")
}

func (f *fleet) boot() {
	for _, h := range f.hosts {
		h.Kill()
	}
	f.measure("boot: all at once, after kill -9", 1, func() {
		f.start(f.hosts, 0)
		f.deliver("plain")
	})
	f.observe("boot: afterwards")
}
