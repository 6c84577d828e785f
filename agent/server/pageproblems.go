package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
)

const (
	maxVariants = 3 // of one kind of problem that get a row each; more would push other problems off the screen
	namedHosts  = 3 // in a row that is closed
)

// pageProblem is a row at the top of the page: one problem, and all hosts that have it.
type pageProblem struct {
	Key          string // stays the same while the row does
	Kind, Level  string // Kind is the code of an alarm, or the state of a host
	Text         string
	Detail, Hint string     // shown when the row is open
	Stock        bool       // see pageCase
	Hosts        []pageCase // one case of each host, the latest first
	Variants     []pageCase // all cases, if their texts differ
}

// pageCase is a problem of one host.
type pageCase struct {
	Host, Text   string
	Detail, Hint string
	Stock        bool      // Text and Detail are the same for every such problem, so they have no path
	Since        time.Time // zero: not known

	kind, level string

	// The mirrors or registrations that have the problem. They must not part a row.
	names   []string
	unnamed int  // those that the viewer has no name for
	partial bool // the host has not sent all of its alarms
}

// Which lists the mirrors or registrations that have the problem. A list that is not complete says so.
func (c pageCase) Which() string {
	list := slices.Sorted(slices.Values(c.names))
	if c.unnamed > 0 {
		list = append(list, fmt.Sprint(c.unnamed, " without a name"))
	}
	if c.partial && len(list) > 0 {
		list = append(list, "perhaps more")
	}
	return strings.Join(list, ", ")
}

// Away reports whether Since is when the host was last heard.
func (c pageCase) Away() bool { return c.kind == "away" }

// Named returns the hosts that a closed row shows.
func (p pageProblem) Named() []pageCase { return p.Hosts[:min(len(p.Hosts), namedHosts)] }

// Rest returns the others.
func (p pageProblem) Rest() []pageCase { return p.Hosts[len(p.Named()):] }

// Oldest returns the host that has had the problem longest.
func (p pageProblem) Oldest() pageCase { return p.Hosts[len(p.Hosts)-1] }

// stateProblems are the states of a host that are a problem without an alarm.
var stateProblems = map[string]struct{ text, hint string }{
	"away":       {"unreachable, even through other hosts", "check that its agent runs, then run syncagent doctor there"},
	"silent":     {"connected, but did not answer in time", "if this lasts, check its load and its network link"},
	stateUnknown: {"it is being asked, and has not answered yet", "if this lasts, check its load and its network link"},
	"behind":     {"lacks changes, or is still starting", "if this lasts, run syncagent doctor there"},
}

// hiddenMessage comes before the advice for an alarm whose message the viewer may not see, because that advice may refer to it. Other
// hosts may have no right to the message.
const hiddenMessage = "for the message, run syncagent status on that host"

// cases returns the problems of a host.
func (p *pageHost) cases() (all []pageCase) {
	for _, a := range p.alarms {
		c := pageCase{Host: p.Name, Since: timeOf(a.GetSince()), kind: a.GetCode(), level: "bad", Hint: a.GetHint()}
		c.Text, c.Detail = alarmText(a)
		c.Stock, c.partial = a.GetMessage() == "", p.moreAlarms > 0
		if c.Stock {
			c.Hint = strings.TrimSuffix(hiddenMessage+"; then: "+c.Hint, "; then: ")
		}
		if name := whichOne(a); name != "" {
			c.names = []string{name}
		} else if alarm.TakesName(a.GetCode()) {
			c.unnamed = 1
		}
		all = append(all, c)
	}
	if p.moreAlarms > 0 {
		text := "this page lacks " + api.Counted(p.moreAlarms, "later alarm")
		all = append(all, pageCase{Host: p.Name, Text: text, kind: "more alarms", level: "bad", Hint: "syncagent status on that host lists all"})
	}
	if about, is := stateProblems[p.State]; is {
		if p.stopped { // many of these must not hide one that has failed
			about.text = "its agent was stopped"
			about.hint = "that is usual for invited hosts that come and go; --wait all skips them"
		}
		all = append(all, pageCase{Host: p.Name, Text: about.text, Since: p.LastHeard, kind: p.State, level: "warn", Hint: about.hint})
	}
	return all
}

// publicHosts is publicStatus for the answers of hosts. It keeps the names of mirrors and registrations, as their own hosts' pages do.
func publicHosts(hosts []*apiv1.Host) []*apiv1.Host {
	public := fleet.SeenBy(hosts, func(string) bool { return false })
	for i, h := range public {
		for j, a := range h.GetReport().GetAlarms() {
			a.Name = hosts[i].GetReport().GetAlarms()[j].GetName()
		}
	}
	return public
}

func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

// problemsOf returns the rows for these hosts. Hosts that are away come first: they take two rows at most, and alarms may take many.
func problemsOf(hosts []pageHost) (rows []pageProblem) {
	var all []pageCase
	for _, h := range hosts {
		all = append(all, h.cases()...)
	}
	for _, ofKind := range groupCases(all, func(c pageCase) string { return c.kind }) {
		variants := groupCases(ofKind, func(c pageCase) string { return c.Text + "\n" + c.Detail + "\n" + c.Hint })
		if len(variants) > maxVariants {
			row := newProblem(ofKind)
			row.Text = fmt.Sprintf("%d different messages, such as: %s", len(variants), row.Text)
			row.Key, row.Detail = row.Kind, "" // each variant has its own detail
			row.Variants = ofKind
			rows = append(rows, row)
			continue
		}
		for _, same := range variants {
			rows = append(rows, newProblem(same))
		}
	}
	rank := func(p pageProblem) int {
		if p.Kind == "away" {
			return -1
		}
		return rankOf(p.Level)
	}
	slices.SortStableFunc(rows, func(a, b pageProblem) int { return cmp.Or(rank(a)-rank(b), len(b.Hosts)-len(a.Hosts)) })
	return rows
}

// rankOf orders levels, the worst first.
func rankOf(level string) int { return slices.Index([]string{"bad", "warn", "ok"}, level) }

// groupCases returns the cases with the same key, in the order of the keys.
func groupCases(all []pageCase, key func(pageCase) string) (groups [][]pageCase) {
	byKey := map[string][]pageCase{}
	for _, c := range all {
		byKey[key(c)] = append(byKey[key(c)], c)
	}
	for _, k := range slices.Sorted(maps.Keys(byKey)) {
		groups = append(groups, byKey[k])
	}
	return groups
}

// newProblem makes a row of cases, among which those of one host stand together.
func newProblem(cases []pageCase) pageProblem {
	var hosts []pageCase
	for _, c := range cases {
		if last := len(hosts) - 1; last >= 0 && hosts[last].Host == c.Host {
			hosts[last].names = slices.Concat(hosts[last].names, c.names)
			hosts[last].unnamed += c.unnamed
		} else {
			hosts = append(hosts, c)
		}
	}
	minute := func(c pageCase) time.Time { return c.Since.Truncate(time.Minute) } // so that hosts with one cause keep their order
	slices.SortStableFunc(hosts, func(a, b pageCase) int { return minute(b).Compare(minute(a)) })
	first := hosts[0]
	key := strings.Join([]string{first.kind, first.Text, first.Detail}, " ")
	return pageProblem{
		Key: key, Kind: first.kind, Level: first.level, Text: first.Text, Detail: first.Detail, Hint: first.Hint, Stock: first.Stock, Hosts: hosts,
	}
}

// countProblems puts the numbers of hosts with a problem into the badge, after what judge has found about this host.
func (v *pageData) countProblems() {
	count := map[string]int{}
	for _, h := range v.Hosts {
		count[h.State]++
	}
	var counts []string
	level, affected := "warn", count["alarm"]
	if n := count["alarm"]; n > 0 {
		level = "bad"
		counts = append(counts, "alarm on "+api.Counted(n, "host"))
	}
	for _, state := range []string{"away", "silent", stateUnknown, "behind"} {
		affected += count[state]
		if count[state] > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", count[state], state))
		}
	}
	if len(counts) == 0 {
		return
	}
	if v.Level == "ok" || v.State == "syncing" {
		v.Explanation = fmt.Sprintf("Problems on %d of %d hosts.", affected, len(v.Hosts))
	} else {
		counts = append(counts, v.State)
	}
	v.State = strings.Join(counts, ", ")
	v.Level = level
}
