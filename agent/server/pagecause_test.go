package server

import (
	"regexp"
	"strings"
	"testing"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
)

// publicRow returns the row that the HTTP port shows for an alarm of another host.
func publicRow(code, why string) pageProblem {
	a := &apiv1.Alarm{Code: code, Cause: why, Subject: "SECRET", Message: "SECRET", Prefix: "/"}
	hosts := []*apiv1.Host{{}, {PeerId: "1", Report: &apiv1.HostReport{Alarms: []*apiv1.Alarm{a}}}}
	s := &apiv1.StatusResponse{Peers: []*apiv1.Peer{{PeerId: "1"}}}
	return newPageData(s, fleet.SeenBy(hosts, func(string) bool { return false })).Problems[0]
}

func TestPageNamesOnlyTheRealCause(t *testing.T) {
	for _, k := range alarmcode.All() {
		for why := range k.ByCause {
			if row := publicRow(k.Code, why); row.Text != causeTexts[why] || row.Detail != "" {
				t.Errorf("%s, caused by %s: %+v", k.Code, why, row)
			}
		}
		row := publicRow(k.Code, "of a later release")
		if row.Text != k.Means || row.Detail != k.Detail {
			t.Errorf("%s, with an unknown cause: %+v", k.Code, row)
		}
		if strings.Contains(row.Text, ", or ") {
			t.Errorf("%s: the closed row lists possible causes, which belong in Detail: %s", k.Code, row.Text)
		}
	}
}

func TestPageLeadsWithTheCauseOfAMessage(t *testing.T) {
	const message = "some paths could not be mirrored: 1, first /a: permission denied"
	a := &apiv1.Alarm{Subject: "web", Message: message, Reason: reasons.Message(holdup.Fault("permission denied"))}
	page := shownPage(t, &apiv1.StatusResponse{Alarms: []*apiv1.Alarm{a}}, true)
	if !strings.Contains(page, `class="text">web: permission denied<`) || !strings.Contains(page, `class="detail">`+message+"<") {
		t.Error(page)
	}
}

// The alarm is one of 0.10.0, which has only its text.
func TestPageShowsAPathAsItIs(t *testing.T) {
	const message = "mirror /srv: some paths could not be mirrored: 1, first /a  `b`: syncagent status: permission denied"
	report := &apiv1.HostReport{Alarms: []*apiv1.Alarm{{Subject: "web", Message: message, Prefix: "/"}}}
	reasons.FromV010(report, true)
	hosts := fleet.SeenBy([]*apiv1.Host{{}, {PeerId: "1", Report: report}}, func(string) bool { return true })
	page, err := newPageData(&apiv1.StatusResponse{Peers: []*apiv1.Peer{{PeerId: "1"}}}, hosts).render("page")
	if err != nil || !strings.Contains(string(page), `class="text">web: `+message+"<") || !strings.Contains(string(page), `"Problem">: web: `+message+"<") {
		t.Error(string(page), err)
	}
}

func TestPageSaysWhatItCovers(t *testing.T) {
	v := newPageData(&apiv1.StatusResponse{Name: "web1", Mirrors: []*apiv1.Mirror{{}}, Triggers: []*apiv1.Trigger{{}}}, nil)
	v.Changes = []pageChange{{}}
	page, err := v.render("page")
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range regexp.MustCompile(`<h2>[^<]*`).FindAllString(string(page), -1) {
		if heading != "<h2>All hosts" && !strings.Contains(heading, " on web1") {
			t.Errorf("%s does not name its host", heading)
		}
	}
	if !strings.Contains(string(page), "services of their groups, run <code>syncagent hosts") {
		t.Error("the page does not say how to find hosts that do not follow their services")
	}
}
