package lives

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/p2p"
	"syncagent/test/member"
	"syncagent/test/wire"
)

// estate is the fleet of a seed: the host ci, which has the admin key and no application, and the hosts of up to three roles. Some fleets also
// have the host job, which may read only a few single values.
type estate struct {
	*fleet
	seed      uint64
	book      *logbook
	machinery *machinery
	seen      tally
	nodes     []*node // ci is the first
	token     string

	features []string
}

// node is a host with its applications.
type node struct {
	*host
	role     string
	apps     []*app
	readable []string // prefixes; a host that may read / may also write there
	special  bool     // it has overrides, where its role has such templates
	follows  bool     // it gets its services from the services file
	units    *units   // nil unless it follows that file
	late     bool     // it has yet to join
	joined   time.Duration
	logFile  *os.File // of its agent and its services

	agent        atomic.Pointer[http.Transport]             // the way of its services to the agent; nil: that does not run
	lag          atomic.Pointer[func(string) time.Duration] // by which the answer to a call of a service is delayed; nil: none is
	stopServices func()                                     // nil: they do not run
}

func (n *node) mayRead(p string) bool {
	return slices.ContainsFunc(n.readable, func(prefix string) bool { return isBelow(p, prefix) })
}

func (n *node) lockPrefix() string { return "/locks/" + n.role }

func cmpNames(a, b *node) int { return strings.Compare(a.name, b.name) }

// condition is what the judge reads of `status`.
type condition struct {
	Alarms  []alarm
	Mirrors []mirrorState
}

type mirrorState struct {
	Dir, State string
	LockWait   string `json:"lock_wait"`
}

func (n *node) condition() condition { return decode[condition](n.t, n.look("status"))[0] }

// newEstate returns a fleet that has only ci. No host runs yet.
func newEstate(t *testing.T, seed uint64, seen tally) *estate {
	e := &estate{fleet: emptyFleet(t, 9), seed: seed, seen: seen, book: &logbook{began: time.Now()}}
	e.machinery = newMachinery(e.book)
	t.Cleanup(e.shutDown)
	e.newNode("ci", "").readable = []string{"/"}
	return e
}

// draw adds the hosts of the seed.
func (e *estate) draw() {
	l := newLuck(e.seed, 0)
	subject := subjectOf(e.seed)
	sizes := subject.sizes[roundOf(e.seed)%len(subject.sizes)]
	if subject == anySubject || l.percent(15) {
		sizes = oneOf(l, subject.sizes...)
	}
	choices := []string{"1,all", "1,all", "1,50%,all", "1,+1"}
	switch {
	case sizes[0] > 3:
		choices = []string{"1,+2", "1,50%,all", "1,all", "1,+1", "1,2,all", "30%,all", "1,+2", "1,3"}
	case sizes[0] == 3:
		choices = []string{"1,+1", "1,50%,all", "1,+1", "1,all"}
	}
	waves := choices[roundOf(e.seed)%len(choices)]
	for i, size := range sizes {
		r := e.drawRole(l, []string{"web", "lb", "db"}[i], size, waves, len(sizes) > 1 && l.percent(60))
		subject.shape(l, &r, i)
		for _, p := range r.programs {
			p.drawTimes(l, subject.slowShare)
		}
		e.addRole(r)
	}
	if subject == anySubject && len(e.nodes) > 3 && l.percent(20) {
		oneOf(l, e.nodes[1:]...).late = true
	}
	e.features = append(e.features, "subject "+subject.name)
	e.features = append(e.features, fmt.Sprint(len(e.nodes)-1, " hosts with applications"), fmt.Sprint(len(sizes), " roles"))
	if len(e.nodes) < 5 && l.percent(25) {
		e.newNode("job", "").readable = []string{certPath, appsPrefix + "/web/conf", appsPrefix + "/lb/conf"}
		e.features = append(e.features, "a reader of single values")
	}
}

// role is some hosts with the same programs.
type role struct {
	name     string
	size     int
	programs []*program
	waves    string // of those programs that have any
	grows    bool   // its last host joins later
	follows  bool   // its first host gets its services from the services file; at most one role has such a host
	reads    string // a prefix that its hosts may read, besides what they use; may be empty
	special  []int  // the indexes of the hosts with overrides
}

func (e *estate) drawRole(l luck, name string, size int, waves string, sharesFiles bool) role {
	r := role{name: name, size: size, waves: waves, reads: oneOf(l, "/", topPrefix, topPrefix, topPrefix, "")}
	lock, count := size > 1 && size < 5 && l.percent(35), oneOf(l, 1, 1, 1, 2, 2, 3)
	if lock {
		count = oneOf(l, 1, 2, 2)
	}
	if size > 3 || name != "web" {
		count = oneOf(l, 1, 1, 1, 2)
	}
	shared := lock && count > 1 && l.percent(40)
	for i := range count {
		p := drawProgram(l, name, i+1, waves, lock && (i == 0 || shared || l.percent(70)))
		if i == 0 && name != "web" && l.percent(70) { // two roles with the same files, and often the same kinds of commands
			first := e.nodes[1].apps[0].program
			p.layout, p.service, p.swap = first.layout, first.service, false
			if first.onChange && l.percent(70) {
				p.check, p.onChange, p.probe = first.check, true, first.probe
			}
		}
		if i == 0 && name == "web" && sharesFiles {
			p.use(oneOf(l, certsLayout, appsLayout))
		}
		if shared && p.lock {
			p.sharesProcess, p.restartTakes = true, min(p.restartTakes, warmUp/2)
		}
		r.programs = append(r.programs, p)
	}
	r.special = []int{oneOf(l, 0, l.IntN(size))}
	if l.percent(20) {
		r.special = append(r.special, l.IntN(size))
	}
	return r
}

// addRole adds the hosts of a role.
func (e *estate) addRole(r role) {
	for _, p := range r.programs {
		e.book.note("%s/%s: %s", r.name, p.name, strings.Join(p.features(), ", "))
		e.features = append(e.features, p.features()...)
	}
	e.features = append(e.features, "role that reads "+cmp.Or(r.reads, "what it uses"))
	if r.follows {
		e.features = append(e.features, "a host that follows the services file")
	}
	for i := range r.size {
		n := e.newNode(fmt.Sprint(r.name, i+1), r.name)
		n.special, n.late = slices.Contains(r.special, i), r.grows && i == r.size-1
		n.follows = r.follows && i == 0
		for _, p := range r.programs {
			a := &app{program: p, node: n, dir: filepath.Join(n.dir, p.name)}
			n.apps, e.machinery.processes[a] = append(n.apps, a), &process{}
			n.readable = append(n.readable, those(a.sources(), func(prefix string) bool { return n.special || prefix != a.expand(pinPath) })...)
			if p.prefix != "" {
				n.readable = append(n.readable, a.expand(p.prefix))
			}
		}
		if r.reads != "" {
			n.readable = append(those(n.readable, func(prefix string) bool { return !isBelow(prefix, r.reads) }), r.reads)
		}
		n.readable = slices.Compact(slices.Sorted(slices.Values(n.readable)))
		e.book.note("%s may read %v", n.name, n.readable)
	}
}

// newNode adds a host. Its key comes from the seed.
func (e *estate) newNode(name, role string) *node {
	n := &node{host: e.newHost(name), role: role}
	n.chains, n.ctx = 100, e.machinery.contextOf(n)
	n.adjust = func(o *p2p.Options) { o.Connections = 0 } // as many as on a real host
	der, err := x509.MarshalPKCS8PrivateKey(member.KeyOf(fmt.Sprint(name, " of ", e.seed)))
	must(e.t, err)
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	must(e.t, os.Mkdir(n.dir, 0o700))
	must(e.t, os.WriteFile(filepath.Join(n.dir, "identity.key"), key, 0o600))
	n.logFile, err = os.OpenFile(filepath.Join(n.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(e.t, err)
	n.log = slog.New(slog.NewTextHandler(n.logFile, nil))
	e.nodes = append(e.nodes, n)
	return n
}

// members returns the hosts that have joined.
func (e *estate) members() []*node { return those(e.nodes, func(n *node) bool { return !n.late }) }

// apps returns those of the members.
func (e *estate) apps() (all []*app) {
	for _, n := range e.members() {
		all = append(all, n.apps...)
	}
	return all
}

// found makes the network, with ci as its only host.
func (e *estate) found() {
	ci := e.nodes[0]
	ci.run("init", "--name", ci.name, "--listen", wire.TCPAddress(ci.place))
	ci.start()
	ci.identify()
	e.token = ci.run("token").stdout
}

// install gives hosts their configuration, admits them and boots them.
func (e *estate) install(nodes ...*node) {
	for _, n := range nodes {
		n.run("join", e.token, "--name", n.name, "--listen", wire.TCPAddress(n.place), "--peer", e.nodes[0].address())
		n.identify()
		n.late, n.joined = false, e.book.now()
		e.configure(n)
		if n.follows {
			e.optIn(n)
		}
		for _, a := range those(n.apps, (*app).listsPins) {
			if e.nodes[0].try("get", a.expand(pinAnchor)).code != 0 {
				e.nodes[0].run("put", a.expand(pinAnchor), "anchor")
			}
		}
	}
	e.nodes[0].run("acl", "apply", e.newFile("policy", e.policy()))
	for _, n := range nodes {
		e.boot(n)
	}
}

func (e *estate) configure(n *node) {
	entries := map[bool][]string{}
	for _, a := range n.apps {
		must(e.t, os.Mkdir(a.dir, 0o755))
		if a.text != "" {
			must(e.t, os.WriteFile(a.source(), []byte(a.expand(a.text)), 0o644))
		}
		if !a.service {
			entries[a.isTemplate()] = append(entries[a.isTemplate()], a.entry(a.settings("timeout")))
		}
	}
	text, err := os.ReadFile(n.config())
	must(e.t, err)
	lines := those(strings.Split(string(text), "\n"), func(line string) bool { // comments would take time in every command
		return !strings.HasPrefix(strings.TrimSpace(line), "#") && line != "mirrors: []" && line != "templates: []"
	})
	lines = append(lines, "mirrors: ["+strings.Join(entries[false], ", ")+"]", "templates: ["+strings.Join(entries[true], ", ")+"]\n")
	must(e.t, os.WriteFile(n.config(), []byte(strings.Join(lines, "\n")), 0o600))
}

func (e *estate) policy() string {
	var text strings.Builder
	for _, n := range e.members() {
		fmt.Fprintf(&text, "identity %s %s\n%[1]s peer\n", n.name, n.key)
		if n.follows {
			fmt.Fprintf(&text, "group %s %s\n%[1]s /syncagent/services read\n", followerGroup, n.name)
		}
		if n.mayRead("/") {
			fmt.Fprintf(&text, "%s / rw\n", n.name)
			continue
		}
		if n.role != "" {
			fmt.Fprintf(&text, "%s %s read\n%[1]s %[2]s/{self} write\n", n.name, n.lockPrefix())
		}
		for _, prefix := range n.readable {
			fmt.Fprintf(&text, "%s %s read\n", n.name, prefix)
		}
		if pinning := those(n.apps, (*app).listsPins); len(pinning) > 0 {
			fmt.Fprintf(&text, "%s %s read\n", n.name, pinning[0].expand(pinAnchor))
		}
	}
	return text.String()
}

func (n *node) startAgent() {
	n.launch()
	n.agent.Store(n.api)
}

func (n *node) stopAgent() {
	n.agent.Store(nil)
	n.stop()
}

// boot starts the agent and the services of a host.
func (e *estate) boot(n *node) {
	n.startAgent()
	e.startServices(n)
}

func (e *estate) startServices(n *node) {
	if n.follows {
		n.units.boot()
		n.stopServices = n.units.halt
		return
	}
	ctx, cancel := context.WithCancel(n.ctx)
	var services sync.WaitGroup
	for _, a := range those(n.apps, func(a *app) bool { return a.service }) {
		services.Go(func() { e.supervise(ctx, a) })
	}
	n.stopServices = func() {
		cancel()
		services.Wait()
	}
}

// supervise runs a service, and starts it again if it ends, as systemd does.
func (e *estate) supervise(ctx context.Context, a *app) {
	for ctx.Err() == nil {
		r := e.runService(ctx, a.node, a.arguments())
		if ctx.Err() == nil {
			e.book.note("the service %s has ended with exit code %d: %s", a, r.code, lastLine(r))
			time.Sleep(2 * time.Second)
		}
	}
}

// runService runs a command as a service of a host, and adds its output to the log.
func (e *estate) runService(ctx context.Context, n *node, args []string) result {
	r := n.tryBy(ctx, transport(n.serviceCall), args...)
	_, err := n.logFile.WriteString(r.stderr)
	if err != nil {
		e.t.Error(err)
	}
	return r
}

// serviceCall takes a call of a service to the agent.
func (n *node) serviceCall(r *http.Request) (*http.Response, error) {
	agent := n.agent.Load()
	if agent == nil {
		return nil, &net.OpError{Op: "dial", Net: "unix", Err: os.ErrNotExist}
	}
	response, err := agent.RoundTrip(r)
	if lag := n.lag.Load(); lag != nil {
		time.Sleep((*lag)(callOf(r)))
	}
	return response, err
}

// halt shuts a host down cleanly. It may be off already.
func (n *node) halt() {
	n.haltServices()
	n.stopAgent()
}

func (n *node) haltServices() {
	if n.stopServices != nil {
		n.stopServices()
		n.stopServices = nil
	}
}

// shutDown ends the seed, and prints its history if it has failed.
func (e *estate) shutDown() {
	if e.t.Failed() || *deployTrace {
		e.t.Logf("to repeat it: go test ./cmd/syncagent/internal/lives -run GeneratedDeploys -seeds=1 -seed=%d\n%v", e.seed, e.book)
	}
	for _, n := range e.nodes {
		n.halt()
		must(e.t, n.logFile.Close())
	}
}
