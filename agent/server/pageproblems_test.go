package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// pageOf returns the page of host 0, which is connected to host 1 only. Each word is the state of a host, or its alarm as code:message.
func pageOf(words string) *pageData {
	s := &apiv1.StatusResponse{Ready: true, PolicySerial: 1}
	var hosts []*apiv1.Host
	for i, word := range strings.Fields(words) {
		h := &apiv1.Host{Name: fmt.Sprint(i), PeerId: fmt.Sprint(i)}
		if code, message, is := strings.Cut(word, ":"); is {
			word = "alarm"
			h.Report = &apiv1.HostReport{Alarms: []*apiv1.Alarm{{Code: code, Message: message, Prefix: "/"}}}
		}
		word, h.Stopped = strings.CutSuffix(word, "-stopped")
		h.State = apiv1.HostState(apiv1.HostState_value["HOST_STATE_"+strings.ToUpper(word)])
		hosts = append(hosts, h)
		if i > 0 {
			s.Peers = append(s.Peers, &apiv1.Peer{PeerId: h.PeerId, Connected: i == 1, Equal: true})
		}
	}
	return newPageData(s, fleet.SeenBy(hosts, func(string) bool { return true }))
}

func TestPageCountsAndGroupsProblems(t *testing.T) {
	for hosts, want := range map[string]string{
		"ok ok ok":                "synced/ok",
		"ok ok away away":         "2 away/warn; away 2 3",
		"ok ok away-stopped away": "2 away/warn; away 2; away 3",
		"ok silent behind":        "1 silent, 1 behind/warn; behind 2; silent 1",
		"ok ok unspecified":       "1 unknown/warn; unknown 2",
		"ok x:a":                  "alarm on 1 host/bad; x 1",
		"x:a x:a away":            "alarm on 2 hosts, 1 away/bad; away 2; x 0 1",
		"ok behind x:a x:b x:b":   "alarm on 3 hosts, 1 behind/bad; x 3 4; x 2; behind 1",
		"ok x:a x:b x:c x:d y:a":  "alarm on 5 hosts/bad; x 1 2 3 4; y 5",
	} {
		v := pageOf(hosts)
		got := v.State + "/" + v.Level
		for _, p := range v.Problems {
			got += "; " + p.Kind
			for _, c := range p.Hosts {
				got += " " + c.Host
			}
		}
		if got != want || v.Hosts[0].Level != v.Level || strings.Contains(v.Explanation, "same blocks") != (v.Level == "ok") {
			t.Errorf("%s: %q, want %q; the first host is %s; %s", hosts, got, want, v.Hosts[0].State, v.Explanation)
		}
		if _, err := v.render("page"); err != nil {
			t.Error(err)
		}
	}
}

func TestPageShowsACommandThatKeepsFailing(t *testing.T) {
	s := &apiv1.StatusResponse{
		Alarms:   []*apiv1.Alarm{{Code: "trigger-failed", Subject: "/web"}},
		Mirrors:  []*apiv1.Mirror{{Name: "/web", Prefix: "/web", State: "ok"}, {Name: "certs", State: "ok"}},
		Triggers: []*apiv1.Trigger{{Path: "/web", Pending: true, LastExit: new(int32(1)), LastOutput: "OUTPUT"}},
	}
	for _, page := range []string{shownPage(t, s, true), shownPage(t, publicStatus(s), false)} {
		above, _, _ := strings.Cut(page, `id="changes"`)
		if strings.Count(above, ">command failing<") != 1 || !strings.Contains(above, `"bad">failing<`) || strings.Contains(above, "OUTPUT") {
			t.Error(page)
		}
	}
}

// cutOffNetwork has lost its hub.
type cutOffNetwork struct{ fake.Network }

func (*cutOffNetwork) LastHeard() map[record.PublicKey]time.Time { return nil }
func (*cutOffNetwork) CutOff() []string                          { return []string{"hub:7424 does not answer"} }

// The notice is for every caller, and is no alarm, which would change the exit code of doctor.
func TestStatusOfASiteThatIsCutOff(t *testing.T) {
	s := publicStatus(startServerWith(t, func(o *Options) { o.Peers = &cutOffNetwork{} }).service.status())
	if len(s.GetAlarms()) > 0 || !strings.Contains(shownPage(t, s, false), "may be cut off: hub:7424 does not answer") {
		t.Error(s)
	}
}

func TestPageExplainsAnAlarmWhoseMessageItHides(t *testing.T) {
	hidden := pageOf("ok mirror-held:").Problems[0]
	if hidden.Text != alarmcode.Of(alarmcode.MirrorHeld).Means || !strings.Contains(hidden.Hint, hiddenMessage) {
		t.Errorf("without a message: %+v", hidden)
	}
	if unknown := pageOf("ok of-a-later-release:").Problems[0]; !strings.Contains(unknown.Hint, hiddenMessage) {
		t.Errorf("with an unknown code: %+v", unknown)
	}
	if shown := pageOf("ok mirror-held:why").Problems[0]; shown.Text != "why" || shown.Hint != "" {
		t.Errorf("with a message: %+v", shown)
	}
}

func TestPageNamesRelaysOnlyWhereAllMembersAreDialled(t *testing.T) {
	hosts := []*apiv1.Host{{PeerId: "self"}, {PeerId: "far", State: apiv1.HostState_HOST_STATE_OK}}
	for peers, want := range map[int]string{64: "64 more reached through relays", 65: "65 more reached on demand"} {
		s := &apiv1.StatusResponse{Peers: slices.Repeat([]*apiv1.Peer{{PeerId: "far"}}, peers)}
		page, err := newPageData(s, hosts).render("peers")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(page), want) || strings.Contains(string(page), "relayed") != (peers == 64) {
			t.Errorf("%d peers: %.600s", peers, page)
		}
	}
}

func TestPlainPageNamesEveryFailingMirrorOfAnotherHost(t *testing.T) {
	mirrors := []*apiv1.Mirror{
		{Name: "/SECRET", Prefix: "/SECRET"},
		{Name: "haproxy"},
		{Name: "nginx/sites"},
		{Name: "/SECRET/{self}", Prefix: "/SECRET/web1"},
		{Name: "/srv/SECRET", Dir: "/srv/SECRET"}, // it runs in a terminal
	}
	current := func(r *apiv1.HostReport) { alarm.NameMirrors(r.GetAlarms(), mirrors) }
	for want, prepare := range map[string]func(*apiv1.HostReport){
		"(haproxy, mirrors[0], mirrors[3], mirrors[4], nginx/sites)": current,
		"(haproxy, 4 without a name)":                                func(r *apiv1.HostReport) { reasons.FromV010(r, true) },
		"nginx/sites, perhaps more)":                                 func(r *apiv1.HostReport) { current(r); r.MoreAlarms = 1 },
		"this page lacks 2 later alarms":                             func(r *apiv1.HostReport) { r.MoreAlarms = 2 },
	} {
		report := &apiv1.HostReport{Alarms: []*apiv1.Alarm{{Code: alarmcode.Corrupt, Subject: "SECRET", Prefix: "/"}}}
		for _, m := range mirrors {
			report.Alarms = append(report.Alarms, &apiv1.Alarm{Code: alarmcode.MirrorIncomplete, Subject: m.GetName(), Message: "SECRET", Prefix: "/SECRET"})
		}
		prepare(report)
		s := &apiv1.StatusResponse{Peers: []*apiv1.Peer{{PeerId: "1"}}}
		page, err := newPageData(s, publicHosts([]*apiv1.Host{{}, {PeerId: "1", Report: report}})).render("page")
		if err != nil || !strings.Contains(string(page), want) || strings.Contains(string(page), "SECRET") {
			t.Errorf("want %q: %s, %v", want, page, err)
		}
	}
}

func TestPageCountsOnlyHostsThatAnswerAsReached(t *testing.T) {
	if v := pageOf("ok ok ok unspecified silent away"); v.Relayed != 1 {
		t.Errorf("%d hosts are reached through relays", v.Relayed)
	}
}
