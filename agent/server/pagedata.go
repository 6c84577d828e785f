package server

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"html/template"
	"math"
	"slices"
	"sync"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/text/printable"
)

// The page is one HTML document without outside references. It is complete without JavaScript, which only keeps it up to date.
//
//go:embed assets
var pageFiles embed.FS

func pageFile(name string) string {
	text, _ := pageFiles.ReadFile("assets/" + name) // it is embedded
	return string(text)
}

// pageSections are the parts that change while somebody looks; their names are element IDs.
var pageSections = []string{"head", "alarms", "peers", "mirrors", "changes", "entries", "store"}

// pageTemplate is parsed at its first use, because most commands do not need it.
var pageTemplate = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("page").Funcs(template.FuncMap{
		"css":     func() template.CSS { return template.CSS(pageFile("page.css")) }, //nolint:gosec // a constant
		"js":      func() template.JS { return template.JS(pageFile("page.js")) },    //nolint:gosec // a constant
		"utc":     api.UTC,
		"stamp":   func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"place":   func(i int) int { return i + 1 },
		"code":    withCode,
		"trigger": triggerState,
		"mirror":  mirrorLevel,
		"cause":   func(why string) string { return causeTexts[why] },
	}).Parse(pageFile("page.html")))
})

// pagePolicy is the content security policy that fits the page: its own style and script, and nothing else.
var pagePolicy = sync.OnceValue(func() string {
	hash := func(name string) string {
		sum := sha256.Sum256([]byte(pageFile(name)))
		return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
	}
	return fmt.Sprintf("default-src 'none'; style-src '%s'; script-src '%s'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
		hash("page.css"), hash("page.js"))
})

// pageData is the content of the status page. Its status has only the parts that the viewer may see.
type pageData struct {
	*apiv1.StatusResponse
	Names  bool // of paths are shown
	Token  bool // there is one that lets them be shown
	Socket string
	// NamesRefused says that the viewer has asked for names of paths, and that there is no token to ask for.
	NamesRefused bool

	Now                         time.Time
	Started, Free, Used, Memory string
	State, Level, Explanation   string // Level: ok, warn or bad
	Hosts                       []pageHost
	Problems                    []pageProblem
	Connected, Relayed          int
	Prefixes                    []pagePrefix
	Changes                     []pageChange // newest first
}

// stateUnknown is the state of a host that has not answered since the page was opened, or since its connection came or went.
const stateUnknown = "unknown"

// pageHost is another agent, or this one.
type pageHost struct {
	Name, ID, State, Level, Behind, RTT, Skew, Version, Addr string
	Serial                                                   uint64
	Problems                                                 []string
	LastHeard                                                time.Time // if it is away; zero: not known

	alarms     []*apiv1.Alarm
	moreAlarms int64 // that its report has no room for
	stopped    bool  // it is an invited host that has signed off
}

// pagePrefix is a first segment and how many entries lie below it.
type pagePrefix struct {
	Prefix string
	Count  int64
}

// Way says how the hosts of Relayed were reached.
func (v *pageData) Way() string { return progress.WayToAsk(len(v.GetPeers())) }

// render returns the page, or one of pageSections. Direction marks in paths and errors are spelled out.
func (v *pageData) render(name string) ([]byte, error) {
	var b bytes.Buffer
	if err := pageTemplate().ExecuteTemplate(&b, name, v); err != nil {
		return nil, fmt.Errorf("render %s: %w", name, err)
	}
	return []byte(printable.Text(b.String())), nil
}

// newPageData puts a status, and what the members answered, this agent first, into words.
func newPageData(s *apiv1.StatusResponse, hosts []*apiv1.Host) *pageData {
	v := &pageData{StatusResponse: s, Free: api.ByteCount(s.GetDiskFree() >> 20 << 20)}
	v.judge()
	own := pageHost{Name: s.GetName(), ID: s.GetPeerId(), Version: s.GetVersion(), Serial: s.GetPolicySerial(), State: "ok", Level: "ok"}
	if len(hosts) > 0 {
		own.Name = hosts[0].GetName()
		own.describe(hosts[0])
	}
	if len(s.GetAlarms()) > 0 { // they are newer than its report, and not shortened
		own.setAlarms(s.GetAlarms(), 0)
	}
	v.Hosts = append(v.Hosts, own)
	for _, p := range s.GetPeers() {
		row := peerRow(p)
		if i := slices.IndexFunc(hosts, func(h *apiv1.Host) bool { return h.GetPeerId() == row.ID }); i > 0 {
			row.describe(hosts[i])
		}
		if !p.GetConnected() && !slices.Contains([]string{"away", "silent", stateUnknown}, row.State) {
			v.Relayed++
			if !progress.IsPartialMesh(len(s.GetPeers())) {
				row.RTT = "relayed"
			}
		}
		v.Hosts = append(v.Hosts, row)
	}
	slices.SortStableFunc(v.Hosts, func(a, b pageHost) int { return rankOf(a.Level) - rankOf(b.Level) })
	v.Problems = problemsOf(v.Hosts)
	v.countProblems()
	return v
}

// judge says in one word how the agent is, whether that is good, and what the word means.
func (v *pageData) judge() {
	equal := 0
	for _, p := range v.GetPeers() {
		if p.GetConnected() {
			v.Connected++
			if p.GetEqual() {
				equal++
			}
		}
	}
	v.Level = "warn"
	switch {
	case alarm.DiskHangs(v.StatusResponse):
		v.State, v.Explanation = "waiting", "Its disk has not finished a write for more than ten seconds."
	case !v.GetReady():
		v.State, v.Explanation = "starting", "The agent is starting or stopping."
	case v.GetPolicySerial() == 0:
		v.State, v.Explanation = "unadmitted", "It has no policy yet: nothing can be read or written; "+wayToPolicy(v.StatusResponse)
	case v.GetPaused():
		v.State, v.Explanation = "paused", "All connections are closed until syncagent peers resume."
	case v.GetNotSynced():
		v.State, v.Explanation = "new", "It has not finished its first sync: syncagent status says what it waits for."
	case len(v.GetPeers()) == 0:
		v.State, v.Explanation = "single", "It knows no other agent."
	case v.Connected == 0:
		v.State, v.Explanation = "alone", "None of its peers is connected: it works with its local data."
	case equal < v.Connected || v.GetMissingEntries() > 0 || v.GetPending() > 0:
		v.State, v.Explanation = "syncing", "It is still exchanging changes with some peers."
	default:
		v.State, v.Level, v.Explanation = "synced", "ok", "All connected peers have the same blocks."
	}
}

func peerRow(p *apiv1.Peer) pageHost {
	v := pageHost{Name: fleet.PeerName(p), ID: p.GetPeerId(), Version: p.GetVersion(), Addr: p.GetAddr(), State: "away", Level: "warn"}
	if !p.GetConnected() {
		return v
	}
	v.State, v.Serial = "differs", p.GetPolicySerial()
	if p.GetEqual() {
		v.State, v.Level = "equal", "ok"
	}
	if p.RttMs != nil {
		v.RTT = fmt.Sprintf("%.1f ms", p.GetRttMs())
	}
	if p.ClockSkewMs != nil {
		v.Skew = fmt.Sprintf("%+d ms", int(math.Round(p.GetClockSkewMs())))
		if math.Abs(p.GetClockSkewMs()) > 10_000 {
			v.Skew = fmt.Sprintf("%+.0f s", p.GetClockSkewMs()/1000)
		}
	}
	return v
}

func (p *pageHost) describe(h *apiv1.Host) {
	p.State, p.Level = api.HostStateName(h.GetState()), "warn"
	switch h.GetState() {
	case apiv1.HostState_HOST_STATE_UNSPECIFIED:
		p.State = stateUnknown
	case apiv1.HostState_HOST_STATE_OK:
		p.Level = "ok"
	case apiv1.HostState_HOST_STATE_ALARM:
		p.Level = "bad"
	}
	p.Behind, p.Problems = api.HostBehind(h), problemLines(h)
	p.Version = cmp.Or(p.Version, h.GetVersion())
	p.Serial = cmp.Or(p.Serial, h.GetReport().GetPolicySerial())
	p.stopped = h.GetStopped()
	p.LastHeard = timeOf(h.GetLastHeard())
	if alarms := h.GetReport().GetAlarms(); len(alarms) > 0 {
		p.setAlarms(alarms, h.GetReport().GetMoreAlarms())
	}
}

func (p *pageHost) setAlarms(alarms []*apiv1.Alarm, more int64) {
	p.alarms, p.moreAlarms = alarms, more
	p.State, p.Level = "alarm", "bad"
}

// CommandFails reports whether a command of a mirror keeps failing. The state of the mirror is only about its files.
func (v *pageData) CommandFails(m *apiv1.Mirror) bool {
	return slices.ContainsFunc(v.GetAlarms(), func(a *apiv1.Alarm) bool { return a.GetCode() == alarmcode.TriggerFailed && alarm.OfMirror(a, m) })
}

func mirrorLevel(m *apiv1.Mirror) string {
	switch m.GetState() {
	case "ok", "starting", "syncing":
		return "ok"
	case fleet.MirrorPaused:
		return "warn"
	}
	return "bad"
}

func triggerState(t *apiv1.Trigger) string {
	switch {
	case t.GetLastExit() != 0: // it is pending, too, until it succeeds
		return "failing"
	case t.GetPending():
		return "pending"
	}
	return "idle"
}
