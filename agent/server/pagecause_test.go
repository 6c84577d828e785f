package server

import (
	"regexp"
	"strings"
	"testing"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/internal/alarmcode"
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
	for _, c := range []struct{ before, cause string }{
		{"mirror /etc/nginx: some paths could not be mirrored: 1, first /nginx/a.conf: ", "the check refused it: exit status 1"},
		{"some paths could not be mirrored: 12, first /a b/c:80: ", "permission denied"},
		{"mirror /my site: files stay until somebody confirms their removal or removes them: 2, first /a: ", "it may not be read"},
		{"mirror /srv: ", "too many files would be removed at once: 9 mirror /srv: some paths could not be mirrored: 1, first /a: is a directory"},
		{"mirror /srv: halted: ", "it is gone"},
		{"the old settings stay in force: ", "line 3: unknown key"},
		{"", "the new TLS files are invalid; the old ones stay in use: no certificate"},
		{"", "held back: web1: the check refused it"},
	} {
		message := c.before + c.cause
		status := &apiv1.StatusResponse{Alarms: []*apiv1.Alarm{{Subject: "web", Message: message}}}
		reasons.FromV010(status, true)
		page := shownPage(t, status, true)
		if !strings.Contains(page, `class="text">web: `+c.cause+"<") {
			t.Errorf("the closed row for %q is not %q", message, c.cause)
		}
		if strings.Contains(page, `class="detail">`+message+"<") != (c.before != "") {
			t.Errorf("the open row must show %q exactly once", message)
		}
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
