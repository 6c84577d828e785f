package machines

import (
	"crypto/ed25519"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

var edits = flag.Int("edits", 6, "how many edits TestRandomEditsAreAllOrNothing makes; every six have one of each kind")

const (
	prefixes = 3
	dirs     = 4
	// load is the application: it keeps a copy of all files that it has last loaded.
	load = `cat $SYNCAGENT_DIR/* >$SYNCAGENT_DIR.loaded 2>/dev/null; true`
)

// service is a definition in the services file.
type service struct {
	name        string
	prefix, dir int
	rollback    bool
	broken      string // the setting whose command fails; empty: none
	except      string // the host on which it works anyway
}

func (s service) yaml(top string) string {
	commands := map[string]string{"on_change": load}
	if s.broken != "" {
		commands[s.broken] = strings.TrimPrefix(commands[s.broken]+`; test "$HOST" = "`+s.except+`"`, "; ")
	}
	text := fmt.Sprintf("{name: %s, prefix: /p%d, dir: '%s/{self}/srv/%d', rollback: %t", s.name, s.prefix, top, s.dir, s.rollback)
	for _, setting := range slices.Sorted(maps.Keys(commands)) {
		text += fmt.Sprintf(", %s: '%s'", setting, commands[setting])
	}
	if s.broken == "probe" {
		text += ", hold: 200ms, timeout: 10s"
	}
	return text + "}"
}

// valuesOf returns the files of a prefix. All prefixes have the first, and the last has a TTL.
func valuesOf(prefix int) map[string]string {
	line := fmt.Sprintln("of prefix", prefix)
	return map[string]string{"common": line, fmt.Sprint("only", prefix): line, fmt.Sprint("ttl", prefix): line}
}

// state is what the manual promises of a host.
type state struct {
	services []service
	files    map[string]string // by DIR/NAME
}

// with returns the state after a change to other services.
func (s state) with(services []service) state {
	files := maps.Clone(s.files)
	for _, old := range s.services {
		delete(files, fmt.Sprintf("%d/ttl%d", old.dir, old.prefix))
		if slices.ContainsFunc(services, func(next service) bool { return next.dir == old.dir }) { // with another prefix, it removes the old files
			delete(files, fmt.Sprintf("%d/only%d", old.dir, old.prefix))
		}
	}
	for _, next := range services {
		for name, text := range valuesOf(next.prefix) {
			files[fmt.Sprintf("%d/%s", next.dir, name)] = text
		}
	}
	return state{slices.Clone(services), files}
}

// differs returns how a machine differs from the state; empty: in nothing.
func (s state) differs(m *machine) string {
	var units []string
	for _, one := range s.services {
		units = append(units, fmt.Sprintln(one.name, fmt.Sprint("/p", one.prefix), one.dir, "runs:", true, "breaks:", one.broken != ""))
	}
	slices.Sort(units)
	if got := m.units(); !slices.Equal(got, units) {
		return fmt.Sprintf("it has the services %q, want %q", got, units)
	}
	files, all := map[string]string{}, map[string]string{}
	names, _ := filepath.Glob(m.dir + "/srv/*/[^.]*")
	for _, name := range names {
		text, _ := os.ReadFile(name)
		files[strings.TrimPrefix(name, m.dir+"/srv/")] = string(text)
		all[filepath.Dir(name)] += string(text)
	}
	if !maps.Equal(files, s.files) {
		return fmt.Sprintf("it has the files %q, want %q", files, s.files)
	}
	for n := range dirs {
		dir := fmt.Sprint(m.dir, "/srv/", n)
		loaded, _ := os.ReadFile(dir + ".loaded")
		served := slices.ContainsFunc(s.services, func(one service) bool { return one.dir == n })
		unknown := slices.ContainsFunc(slices.Collect(strings.Lines(string(loaded))), func(line string) bool { return !strings.Contains(all[dir], line) })
		if served && string(loaded) != all[dir] || unknown {
			return fmt.Sprintf("the application of %d has loaded %q, and its files are %q", n, loaded, all[dir])
		}
	}
	return ""
}

// fleet is two hosts with their operator.
type fleet struct {
	t      *testing.T
	rand   *rand.Rand
	top    string
	hosts  []*machine
	groups []string             // of each host
	file   map[string][]service // the last one without a broken command
	states [][]state            // in which each host may be; more than one while a stopped change may still reach it
	names  int
}

// runningFleets has an element for each fleet that runs. More than three would starve each other beside other packages on two cores.
var runningFleets = make(chan struct{}, 3)

// newFleet makes the test parallel, since a fleet waits most of the time.
func newFleet(t *testing.T) *fleet {
	t.Parallel()
	runningFleets <- struct{}{}
	t.Cleanup(func() { <-runningFleets })
	top, err := os.MkdirTemp("", "edits") // the name of the test would be too long for sockets
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(top) })
	f := &fleet{t: t, rand: rand.New(rand.NewPCG(testkit.Seed(t), 0)), top: top, groups: []string{"@blue", "@blue"}}
	f.file = map[string][]service{"@blue": {{name: "first"}, {name: "second", prefix: 2, dir: 2, rollback: true}}, "@green": {{name: "first", prefix: 1}}}
	admin, hosts, configs := newKey(t, top+"/admin.key"), map[string]record.PublicKey{}, map[string]config.Config{}
	network := (&record.Genesis{Admins: []record.PublicKey{record.KeyOf(admin)}}).ID()
	policy := fmt.Sprintf("syncagent-policy 1\nnetwork %s\nserial 1\nidentity spare %s\n", network, record.KeyOf(newKey(t, top+"/spare.key")))
	policy += "group @blue spare\ngroup @green spare\n" // a group cannot be empty
	first := testkit.Port(t)
	for _, name := range []string{"a", "b"} {
		must(t, os.MkdirAll(filepath.Join(top, name, "srv/1"), 0o700))
		must(t, os.WriteFile(filepath.Join(top, name, "srv/1/common"), []byte("of another program\n"), 0o600))
		etc, c := filepath.Join(top, name, "etc"), config.Default()
		must(t, os.Mkdir(etc, 0o700))
		c.File, c.Name, c.Network, c.Admins = etc+"/syncagent.yaml", name, network.String(), []string{record.KeyOf(admin).String()}
		c.DataDir, c.API.Socket, c.API.HTTP, c.Listen = etc+"/data", etc+"/agent.sock", "", []string{"/ip4/127.0.0.1/tcp/0"}
		key := record.KeyOf(newKey(t, c.IdentityFile()))
		policy += fmt.Sprintf("identity %s %s\n%[1]s peer\n%[1]s / rw\ngroup @blue %[1]s\n", name, key)
		if name == "a" {
			c.Listen = []string{fmt.Sprint("/ip4/127.0.0.1/tcp/", first)}
		} else {
			c.Bootstrap = []string{fmt.Sprintf("/ip4/127.0.0.1/tcp/%d/p2p/%s", first, hosts["a"])}
		}
		hosts[name], configs[name] = key, c
	}
	for _, name := range []string{"a", "b"} {
		c := configs[name]
		must(t, os.WriteFile(c.PolicyFile(), acl.Sign([]byte(policy), network, admin), 0o600))
		must(t, os.Link(top+"/admin.key", c.AdminKeyFile()))
		f.hosts = append(f.hosts, newMachine(t, name, filepath.Join(top, name), c))
		f.states = append(f.states, []state{{files: map[string]string{"1/common": "of another program\n"}}})
	}
	f.awaitFollowers()
	for prefix := range prefixes {
		for name, text := range valuesOf(prefix) {
			args := []string{"put", fmt.Sprintf("/p%d/%s", prefix, name), text, "--wait", "all"}
			if strings.HasPrefix(name, "ttl") {
				args = append(args, "--ttl", "24h")
			}
			f.do(args...)
		}
	}
	return f
}

func newKey(t *testing.T, file string) ed25519.PrivateKey {
	_, key, err := ed25519.GenerateKey(nil)
	must(t, err)
	text, err := keys.Encode(key)
	must(t, err)
	must(t, os.WriteFile(file, text, 0o600))
	return key
}

func (f *fleet) do(args ...string) string {
	f.t.Helper()
	code, out := f.hosts[0].run("", append(args, "--timeout", "5m")...) // --wait would give up after seconds
	if code != 0 {
		f.t.Fatalf("%s: exit code %d: %s", args, code, out)
	}
	return out
}

// eventually waits until wrong returns nothing.
func (f *fleet) eventually(wrong func() string) {
	f.t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(50 * time.Millisecond) {
		why := wrong()
		if why == "" {
			return
		}
		if time.Now().After(end) {
			f.t.Fatal(why)
		}
	}
}

// awaitFollowers waits until both hosts are connected, and have all their services again.
func (f *fleet) awaitFollowers() {
	f.t.Helper()
	for _, m := range f.hosts {
		f.eventually(func() string {
			_, status := m.run("", "status", "-o", "json")
			compact := strings.Join(strings.Fields(status), "")
			if !strings.Contains(compact, "state/published") || !strings.Contains(compact, `"connected":true`) || strings.Contains(compact, `"gone"`) {
				return status
			}
			return ""
		})
	}
}

func (f *fleet) text(file map[string][]service) (text string) {
	for _, group := range slices.Sorted(maps.Keys(file)) {
		text += fmt.Sprintf("%q:\n  mirrors: [", group)
		for _, s := range file[group] {
			text += "\n    " + s.yaml(f.top) + ","
		}
		text += "]\n"
	}
	return text
}

// apply publishes a file, and compares the hosts with its exit code. With crash, the second host loses power during its trial.
func (f *fleet) apply(file map[string][]service, crash bool) {
	f.t.Helper()
	began := time.Now()
	applied, crashed := make(chan struct{}), make(chan bool)
	delay := time.Duration(f.rand.IntN(500)) * time.Millisecond
	go func() { crashed <- crash && crashInTrial(f.hosts[1], delay, applied) }()
	code, out := f.hosts[0].run(f.text(file), "services", "apply", "-", "--wait", "all", "--timeout", "2m")
	close(applied)
	lostPower, good := <-crashed, true
	works := make([]bool, len(f.hosts))
	for n, m := range f.hosts {
		works[n] = !slices.ContainsFunc(file[f.groups[n]], func(s service) bool { return s.broken != "" && s.except != m.name })
		good = good && works[n]
	}
	f.t.Logf("exit code %d after %s, lost power: %t\n%s", code, time.Since(began).Round(time.Second), lostPower, out)
	bootWasTooSlow := lostPower && time.Since(began) > 30*time.Second // for the agent, which then gives up on its follower
	if code != 0 && code != 7 || code == 0 && !good || code == 7 && good && !bootWasTooSlow {
		f.t.Fatalf("that is the wrong exit code for\n%s", f.text(file))
	}
	for n := range f.hosts {
		f.expect(n, file[f.groups[n]], works[n], good, code == 0 && !lostPower)
	}
	if lostPower {
		f.awaitFollowers()
	}
}

// crashInTrial cuts the power of a machine some time after a trial has begun there, and boots it. It reports whether there was one.
func crashInTrial(m *machine, delay time.Duration, applied <-chan struct{}) bool {
	for !isOnTrial(m) {
		select {
		case <-applied:
			return false
		case <-time.After(5 * time.Millisecond):
		}
	}
	time.Sleep(delay)
	m.powerOff()
	m.boot()
	return true
}

func isOnTrial(m *machine) bool {
	memory, _ := os.ReadFile(m.dir + "/state/memory.json")
	return strings.Contains(string(memory), `"trial":`)
}

// expect fails unless a host is completely in its old state or in the new one. If the services do not work there it must be the old one,
// and if they work everywhere the new one. With atOnce the command has said so, and nothing is waited for.
func (f *fleet) expect(n int, services []service, works, everywhere, atOnce bool) {
	f.t.Helper()
	var allowed []state
	for _, old := range f.states[n] {
		if !everywhere {
			allowed = append(allowed, old)
		}
		if works {
			allowed = append(allowed, old.with(services))
		}
	}
	m := f.hosts[n]
	f.eventually(func() (why string) {
		for _, s := range allowed {
			difference := s.differs(m)
			if difference == "" && !isOnTrial(m) {
				f.states[n] = []state{s}
				if works && !everywhere {
					f.states[n] = append(f.states[n], s.with(services))
				}
				return ""
			}
			why += fmt.Sprintf("host %s: %s\n", m.name, difference)
		}
		if atOnce {
			f.t.Fatal(why)
		}
		return why
	})
}

// edited returns the file after an edit of one kind in the group of the second host.
func (f *fleet) edited(kind string) map[string][]service {
	file, group := maps.Clone(f.file), f.groups[1]
	all := slices.Clone(file[group])
	f.names++
	if kind == "add" && len(all) < dirs || len(all) == 0 {
		free := slices.DeleteFunc(f.rand.Perm(dirs), func(dir int) bool {
			return slices.ContainsFunc(all, func(s service) bool { return s.dir == dir })
		})
		all = append(all, service{name: fmt.Sprint("s", f.names), prefix: f.rand.IntN(prefixes), dir: free[0], rollback: f.rand.IntN(2) == 0})
	}
	n := f.rand.IntN(len(all))
	switch kind {
	case "remove":
		all = slices.Delete(all, n, n+1)
	case "rename":
		all[n].name, all[n].rollback = fmt.Sprint("r", f.names), f.rand.IntN(2) == 0
	case "prefix":
		all[n].prefix = (all[n].prefix + 1 + f.rand.IntN(prefixes-1)) % prefixes
	}
	file[group] = all
	return file
}

// breakOne publishes several edits at once, with one command that fails on both hosts or on one.
func (f *fleet) breakOne(crash bool) {
	good, group := f.file, f.groups[1]
	for _, kind := range []string{"remove", "add", "rename", "prefix"} {
		if kind != "remove" || f.rand.IntN(2) == 0 {
			f.file = f.edited(kind)
		}
	}
	s := &f.file[group][f.rand.IntN(len(f.file[group]))]
	s.broken, s.except = []string{"check", "on_change", "probe"}[f.rand.IntN(3)], []string{"", "a", "b"}[f.rand.IntN(3)]
	f.apply(f.file, crash)
	f.file = good
	f.apply(good, false)
}

// move puts a host into the other group, and publishes the file again at once.
func (f *fleet) move() {
	n := f.rand.IntN(len(f.hosts))
	from, to := f.groups[n], "@blue"
	if from == to {
		to = "@green"
	}
	line := func(group string) string { return fmt.Sprintf("group %s %s\n", group, f.hosts[n].name) }
	policy := filepath.Join(f.top, "policy")
	must(f.t, os.WriteFile(policy, []byte(strings.Replace(f.do("acl", "show", "--quiet"), line(from), line(to), 1)), 0o600))
	f.do("acl", "apply", policy, "--yes")
	f.groups[n] = to
	f.apply(f.file, false)
}

// After each `services apply`, every host is completely at the new definitions or completely at the old ones, and the exit code says
// which. Hosts lose power between edits, and during their trials.
func TestRandomEditsAreAllOrNothing(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	f.apply(f.file, false)
	kinds := []string{"add", "remove", "rename", "prefix", "break", "move"}
	for n := range *edits {
		if n%len(kinds) == 0 {
			f.rand.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
		}
		kind, crash := kinds[n%len(kinds)], f.rand.IntN(3) == 0
		t.Logf("edit %d: %s", n, kind)
		switch kind {
		case "break":
			f.breakOne(crash)
		case "move":
			f.move()
		default:
			f.file = f.edited(kind)
			f.apply(f.file, crash)
		}
		if f.rand.IntN(3) == 0 {
			m := f.hosts[f.rand.IntN(len(f.hosts))]
			t.Log("restart of", m.name)
			m.powerOff()
			m.boot()
			f.awaitFollowers()
		}
	}
}

func TestRemovedTemplateLeavesNoValueWithATTL(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	apply := func(templates string) string {
		file := filepath.Join(f.top, "services.yaml")
		must(t, os.WriteFile(file, []byte(`"@blue": {templates: [`+templates+`]}`), 0o600))
		return f.do("services", "apply", file, "--wait", "all")
	}
	var templates string
	for value, text := range map[string]string{
		"ttl0": `{{ key "/p0/ttl0" }}`, "only0": `{{ key "/p0/only0" }}`, "list0": `{{ range ls "/p0" }}{{ .Key }} {{ end }}`,
	} {
		f.do("put", "/t/"+value, text, "--wait", "all")
		templates += fmt.Sprintf("{name: %s, source: /t/%[1]s, from_store: true, destination: '%s/{self}/srv/%[1]s'},", value, f.top)
	}
	apply(templates)
	plan := apply("")
	for _, says := range []string{"template ttl0: these files have values with a TTL", "template only0: these files stay", "once more"} {
		if !strings.Contains(plan, says) {
			t.Errorf("the plan lacks %q:\n%s", says, plan)
		}
	}
	for _, m := range f.hosts {
		if left, _ := filepath.Glob(m.dir + "/srv/*[a-z]0"); len(left) != 2 || filepath.Base(left[1]) != "only0" {
			t.Errorf("%s has %v", m.name, left)
		}
		if text, _ := os.ReadFile(m.dir + "/srv/list0"); string(text) != "common only0 " {
			t.Errorf("the list of %s is %q", m.name, text)
		}
	}
}

func TestRefusedFileIsTriedAgainAndRepairedByAnyCopy(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	apply := func(text string, wantCode int, want string) {
		t.Helper()
		code, out := f.hosts[0].run(text, "services", "apply", "-", "--wait", "all", "--timeout", "2m")
		if code != wantCode || !strings.Contains(out, want) {
			t.Fatalf("got exit code %d, want %d and %q: %s", code, wantCode, want, out)
		}
	}
	apply(`"@blue": {mirrors: [{name: app, prefix: /p0, dir: '`+f.top+`/{self}/srv/app', on_change: 'exit 0'}]}`, cli.ExitOK, "published")
	good := f.do("services", "show")
	apply(good, cli.ExitOK, "nothing to publish")

	bad := strings.Replace(good, "exit 0", "exit 1", 1)
	apply(bad, cli.ExitReplicas, "published")
	apply(bad, cli.ExitReplicas, "published")
	apply(strings.Replace(good, "exit 0", "true", 1), cli.ExitOK, "published")
	apply(good, cli.ExitPrecondition, "change mirror app")
}

func TestServicesWithoutValuesCostALateHostNoOthers(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	f.do("put", "/t/key", `{{ key "/app/conf" }}`)
	f.do("put", "/t/list", `{{ range ls "/app" }}{{ .Value }}{{ end }}`)
	file := filepath.Join(f.top, "services.yaml")
	must(t, os.WriteFile(file, []byte(strings.ReplaceAll(`"@green":
  mirrors:
    - {name: certs, prefix: /p0, dir: 'SRV/certs'}
    - {name: app, prefix: /app, dir: 'SRV/app', on_change: 'cp $HOME/srv/app/conf $HOME/srv/loaded'}
  templates:
    - {name: key, source: /t/key, from_store: true, destination: 'SRV/key'}
    - {name: list, source: /t/list, from_store: true, destination: 'SRV/list', check: 'test -s $HOME/srv/list', check_in_place: true}
`, "SRV", f.top+"/{self}/srv")), 0o600))
	f.do("services", "apply", file)
	late := f.hosts[1]
	must(t, os.WriteFile(f.top+"/policy", []byte(strings.Replace(f.do("acl", "show"), "@green spare", "@green spare b", 1)), 0o600))
	f.do("acl", "apply", f.top+"/policy")
	awaitText := func(name, want string) {
		f.eventually(func() string {
			if text, _ := os.ReadFile(filepath.Join(late.dir, name)); !strings.Contains(string(text), want) {
				return name + " lacks " + want
			}
			return ""
		})
	}
	awaitText("state/memory.json", `"in_force_for":["@green"]`)
	awaitText("srv/certs/only0", "of prefix 0")

	f.do("put", "/app/conf", "at last")
	for _, name := range []string{"srv/loaded", "srv/key", "srv/list"} {
		awaitText(name, "at last")
	}
}

func TestFailedWaitNamesAMissingReadRule(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for kind, entry := range map[string]string{
		"mirror":   `mirrors: [{name: app, prefix: /p0, dir: 'SRV/app'}]`,
		"template": `templates: [{name: app, source: /t/key, from_store: true, destination: 'SRV/app'}]`,
	} {
		t.Run(kind, func(t *testing.T) {
			f := newFleet(t)
			f.do("put", "/t/key", `{{ key "/p0/only0" }}`)
			narrow := strings.NewReplacer("@green spare", "@green spare b", "b / rw", "b /t read").Replace(f.do("acl", "show"))
			must(t, os.WriteFile(f.top+"/policy", []byte(narrow), 0o600))
			f.do("acl", "apply", f.top+"/policy")
			file := `"@green": {` + strings.ReplaceAll(entry, "SRV", f.top+"/{self}/srv") + "}"
			code, out := f.hosts[0].run(file, "services", "apply", "-", "--wait", "b")
			want := regexp.MustCompile(`(?m)^b .*` + kind + ` app: .*the policy has no rule that lets this host read`)
			if code != cli.ExitReplicas || !want.MatchString(out) {
				t.Errorf("exit code %d: %s", code, out)
			}
		})
	}
}
