package mirrorset

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors"
	"syncagent/agent/renewal"
	"syncagent/agent/source"
	"syncagent/agent/staging"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/trigger"
)

// hostKind is how a simulated host keeps the files of /app.
type hostKind struct {
	template, both, swap bool
	check, rollback      bool
	probe                bool // its on_change accepts everything, as a reload does a site that answers 500
	viewless             bool // its check has no private view, and reads the live files
	lenient              bool // its on_change accepts everything, as a later release of a service may
	push                 bool // it publishes the file built
	idle                 bool // it has neither waves nor commands, so it tries nothing
	slow                 bool // its on_change waits for some seconds
	second               bool // its agent also mirrors /keys
	service              bool
}

// judges reports whether the commands of the host can refuse a change.
func (k hostKind) judges() bool { return !k.idle && !k.push }

// simHost is the part of an agent that keeps files, with its service if it has one.
type simHost struct {
	hostKind
	w       *world
	name    string
	key     record.PublicKey
	private ed25519.PrivateKey
	top     string
	judged  map[string]int // by log, how many of its lines were checked
	stop    func()
	wiped   bool // its directory was lost, with the foreign file

	edit    string // the end of its template
	preface string // stands before the list in its template
	keeps   bool   // it has strict_expiry: false
	hold    string // of its waves and its probe; empty: 2s
	only    string // the file that its mirror takes; empty: all
	scope   string // the prefix to which the policy limits it; empty: none

	adjust []func(settings map[string]any) // change those that follow from its kind

	adjustSecond func(settings map[string]any) // the same for the mirror of /keys; may be nil

	standIn trigger.StandIn // runs its commands in virtual time; nil: they are processes

	interrupted int // restarts in the middle of a trial

	stopService func() // leaves the agent running
	serviceOff  bool   // its service does not start with the agent
	oldService  bool   // its service does not know the question about copies
	noFollowers bool   // it neither asks for news and passes, nor gives any
	serviceName string // empty: its service has none

	beforeConfirm func() // runs when a confirmation is on its way to its service; may be nil

	mu      sync.Mutex
	askedBy []*simHost // about a change, in a large network
	heardOf []string   // the paths about whose use it was asked
	set     *Set       // nil: the host is off
}

func (h *simHost) out() string { return filepath.Join(h.top, "out") }

// simCommand notes the words in the files of the directory $1 in the log $2. It fails for a bad site, for a crt that is not its key,
// and on a host that has the file ill beside that log. A host with the file frail falls ill of anything bad. A backend that
// starts fails where the file starting is.
const simCommand = `s=; for f in "$1"/*; do if [ -f "$f" ]; then read -r v <"$f"; s="$s $v"; fi; done; echo $s >>"$2"
case "$s" in *bad*) [ ! -e "${2%/*}/frail" ] || : >"${2%/*}/ill";; esac
[ ! -e "${2%/*}/ill" ] || exit 1
case "$s" in *=starts*) [ ! -e "${2%/*}/starting" ] || exit 1;; esac
crt="${s#*crt=}"; key="${s#* key=}"; case "$s" in *bad*) exit 1;; esac; [ "${crt%% *}" = "${key%% *}" ]`

// simAccepts is simCommand for a command that never fails.
const simAccepts = "(" + simCommand + "); true"

// simNoView is a check that says what the launcher of a sandbox says where no mounts are allowed, if it is started in one.
const simNoView = `case "$(printenv SYNCAGENT_"STAGED")" in */files) printf 'view of a check\nno mounts'; exit 125;; esac`

// configure writes the settings of the host, and returns them as the agent reads them.
func (h *simHost) configure() *config.Config {
	keeper := map[string]any{"prefix": "/app", "dir": h.out()}
	list := "mirrors"
	switch {
	case h.template:
		source := filepath.Join(h.top, "template")
		h.w.must(os.WriteFile(source, []byte(h.preface+`{{range ls "/app"}}{{.Value}} {{end}}`+h.edit), 0o600))
		h.w.must(os.MkdirAll(h.out(), 0o755))
		keeper, list = map[string]any{"source": source, "destination": filepath.Join(h.out(), "all")}, "templates"
	case h.push:
		keeper["mode"], keeper["include"] = "push", []string{"built"}
	case h.both:
		keeper["mode"], keeper["exclude"] = "both", []string{".foreign"}
	case h.swap:
		keeper["swap"] = "directory"
	}
	if h.keeps {
		keeper["strict_expiry"] = false
	}
	if h.only != "" {
		keeper["include"] = []string{h.only}
	}
	command := func(script, log string) []string {
		return []string{"/bin/sh", "-c", script, "sh", h.out(), filepath.Join(h.top, log)}
	}
	if !h.idle && !h.push {
		keeper["waves"], keeper["hold"], keeper["rollback"] = []string{"1", "all"}, cmp.Or(h.hold, "2s"), h.rollback
	}
	switch {
	case h.lenient:
		keeper["on_change"] = command(simAccepts, "ran")
	case h.probe:
		keeper["on_change"], keeper["probe"] = command(simAccepts, "ran"), command(simCommand, "probed")
		keeper["timeout"] = cmp.Or(h.hold, "2s") // its application is up at once
	case h.judges():
		keeper["on_change"] = command(simCommand, "ran")
	}
	if h.slow {
		keeper["debounce"] = map[string]string{"min": "5s", "max": "10m"}
	}
	if h.viewless {
		keeper["check"] = command(simNoView+"; "+simCommand, "checked")
	} else if h.check {
		keeper["check"] = []string{"/bin/sh", "-c", `set -- "$SYNCAGENT_STAGED" "$1" "$SYNCAGENT_DIR"; ` + simCommand, "sh", filepath.Join(h.top, "checked")}
	}
	for _, adjust := range h.adjust {
		adjust(keeper)
	}
	settings := map[string][]any{list: {keeper}}
	if h.second {
		dir := filepath.Join(h.top, "keys")
		second := map[string]any{
			"prefix": "/keys", "dir": dir, "waves": []string{"1", "all"}, "hold": "2s",
			"on_change": []string{"/bin/sh", "-c", simAccepts, "sh", dir, filepath.Join(h.top, "ran-keys")},
		}
		if h.adjustSecond != nil {
			h.adjustSecond(second)
		}
		settings["mirrors"] = append(settings["mirrors"], second)
	}
	text, err := json.Marshal(settings)
	h.w.must(err)
	file := filepath.Join(h.top, "syncagent.yaml")
	h.w.must(os.WriteFile(file, text, 0o600))
	c, err := config.Check(file)
	h.w.must(err)
	c.MissingParts()
	c.DataDir = filepath.Join(h.top, "data")
	h.w.must(os.MkdirAll(c.DataDir, 0o700))
	return &c
}

// start boots the host. All hosts share one store, of which each has its own view for rollouts.
func (h *simHost) start() {
	h.w.must(os.MkdirAll(h.top, 0o700))
	c, log := h.configure(), h.w.log.With("host", h.name)
	store, caughtUp := staging.New(h.w.store, h.key, func() bool { return true }, staging.OpenTaken(c.DataDir)), NewCatchUp()
	store = store.WithRenewals(renewal.Open(c.DataDir, log))
	var service *mirrors.Mirror
	if h.service {
		service = h.newService(c, store, log)
		c.Mirrors, c.Templates = slices.DeleteFunc(c.Mirrors, func(m config.MirrorConfig) bool { return m.Prefix == "/app" }), nil
	}
	set, err := New(c, Options{
		Store: store, CatchUp: caughtUp, Alarms: alarm.New(log), Log: log, Network: h.w.network, Peers: h.peers, Ask: h.ask, Follow: h.follow, Poll: simPoll,
		Key: h.private,
	})
	h.w.must(err)
	h.mu.Lock()
	h.set = set
	h.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	if h.standIn != nil {
		ctx = trigger.WithStandIn(ctx, h.standIn)
	}
	var running sync.WaitGroup
	running.Go(func() { caughtUp.Run(ctx, store.Policy().Members, h.peers) })
	running.Go(func() { _ = set.Run(ctx) })
	if service != nil && !h.serviceOff {
		serving, stop := context.WithCancel(ctx)
		h.stopService = stop
		running.Go(func() {
			_ = service.Serve(serving, &client.Client{Mirrors: agentSocket{set: set, earlier: h.oldService, beforeConfirm: h.beforeConfirm}})
		})
	}
	h.stop = func() {
		h.mu.Lock()
		h.set = nil
		h.mu.Unlock()
		cancel()
		running.Wait()
	}
}

// newService makes what `syncagent mirror` or `syncagent render --follow` runs.
func (h *simHost) newService(c *config.Config, store staging.Store, log *slog.Logger) (service *mirrors.Mirror) {
	store = store.Steady()
	if !h.both && !h.push {
		store = store.Files()
	}
	values, setup := source.InAgent(store), mirrors.Setup{StateDir: filepath.Join(h.top, "state"), Service: h.serviceName, Log: log, Poll: simPoll}
	var err error
	if h.template {
		service, err = mirrors.NewTemplate(&c.Templates[0], c.Templates[0].Destination, values, setup)
	} else {
		service, err = mirrors.New(&c.Mirrors[0], values, setup)
	}
	h.w.must(err)
	return service
}

// agentSocket carries the reports of a service to its agent.
type agentSocket struct {
	apiv1connect.MirrorsClient
	set     *Set
	earlier bool // the service does not know the question about copies

	beforeConfirm func() // may be nil
}

func (a agentSocket) ReportMirror(ctx context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	if ctx.Err() != nil {
		return nil, api.Errorf(api.CodeStopping, "the agent stops")
	}
	answer, err := a.set.Report(ctx, proto.CloneOf(r.Msg))
	if err == nil && a.earlier {
		if c := answer.GetCommand(); c.GetCopies() != nil {
			answer.Command = &apiv1.MirrorCommand{Id: c.GetId()}
		}
	}
	if a.beforeConfirm != nil && answer.GetCommand().GetConfirm() {
		a.beforeConfirm()
	}
	return kv.Respond(answer, err)
}

func (h *simHost) running() *Set {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.set
}

func (h *simHost) peers() (peers []p2p.PeerStatus) {
	for _, other := range h.w.hosts {
		if other != h {
			p := p2p.PeerStatus{Peer: other.key, Name: other.name, Member: true, Connected: other.running() != nil && h.w.isNear(h, other)}
			if p.Connected {
				p.LastSync = time.Now()
			}
			peers = append(peers, p)
		}
	}
	return append(peers, h.w.dead...)
}

func (h *simHost) ask(ctx context.Context, peer record.PublicKey, q *apiv1.HostQuestion) (*apiv1.HostAnswer, error) {
	for _, other := range h.w.hosts {
		if set := other.running(); other.key == peer && set != nil {
			return other.answer(ctx, set, h, q)
		}
	}
	return nil, p2p.ErrNotConnected
}

func (h *simHost) follow(_ context.Context, peer record.PublicKey, of []progress.PathVersion, _ progress.Stage) (p progress.Progress, err error) {
	set := h.w.hosts[slices.IndexFunc(h.w.hosts, func(o *simHost) bool { return o.key == peer })].running()
	set.Ask(of)
	for _, v := range of {
		at := set.Progress(v, v.Version, true)
		p.Of, p.Fault = append(p.Of, progress.Reached{Stage: at.Stage, Unmirrored: !at.Mirrored, Shown: v.Version}), cmp.Or(p.Fault, at.Fault)
	}
	return p, nil
}

// state returns the words in the files of the host, sorted.
func (h *simHost) state() string {
	files, _ := filepath.Glob(filepath.Join(h.out(), "[a-z]*"))
	var words []string
	for _, file := range files {
		text, _ := os.ReadFile(file)
		words = append(words, strings.Fields(string(text))...)
	}
	return sorted(words)
}

// saw returns the states that a command of the host has seen: "ran" or "checked".
func (h *simHost) saw(log string) (states []string) {
	text, _ := os.ReadFile(filepath.Join(h.top, log))
	for line := range strings.Lines(string(text)) {
		states = append(states, sorted(strings.Fields(line)))
	}
	return states
}

// sawSince is saw for the lines that came since the last call.
func (h *simHost) sawSince(log string) []string {
	if h.judged == nil {
		h.judged = map[string]int{}
	}
	states, from := h.saw(log), h.judged[log]
	h.judged[log] = len(states)
	return states[from:]
}

func (h *simHost) String() string {
	text := fmt.Sprintf("%s %+v has %q", h.name, h.hostKind, h.state())
	if set := h.running(); set != nil {
		status, _ := set.Status()
		for _, m := range status {
			text += fmt.Sprintf(": %s %s %q", m.GetState(), m.GetLastError(), m.GetNotes())
		}
	}
	return text
}

func sorted(words []string) string { return strings.Join(slices.Sorted(slices.Values(words)), " ") }
