package fleet_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// Errors of a template name and quote it. Those who may read the values that it uses may not be those who may read it.
func TestReportQuotesNoTemplate(t *testing.T) {
	const general = "the file is not up to date: syncagent status there says why"
	const quote = `/t/motd:2: unexpected "hunter2"`
	for _, c := range []struct{ code, public, want string }{
		{"mirror-incomplete", "no value at /public/a", "no value at /public/a"},
		{"mirror-incomplete", "", general},
		{"trigger-failed", "no value at /public/a", general},
		{"mirror-gone", "", "its service does not run: the files stay as they are"},
		{"expiry-unset", "", "it has renewed values, which would expire during a network partition or an outage of the agent: syncagent status there names them"},
	} {
		m := &apiv1.Mirror{Name: "motd", Prefix: "/public", Mode: api.ModeTemplate, State: "incomplete", PublicError: c.public}
		got := fleet.ForOthers(&apiv1.Alarm{Code: c.code, Subject: "motd", Message: quote, Reason: reasons.Message(holdup.Fault(quote))}, []*apiv1.Mirror{m})
		if got.GetMessage() != c.want || got.GetReason() != nil || got.GetPrefix() != "/public" {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestReportSaysThatTheServiceOfATemplateHasEnded(t *testing.T) {
	m := &apiv1.Mirror{Name: "motd", Prefix: "/", Mode: api.ModeTemplate, State: "held", Cause: alarmcode.CauseEnded}
	got := fleet.ForOthers(&apiv1.Alarm{Code: "mirror-held", Subject: "motd", Message: "private"}, []*apiv1.Mirror{m})
	if !strings.HasPrefix(got.GetMessage(), "its service has ended") {
		t.Errorf("got %v", got)
	}
}

func TestG7_ReportWithholdsALockByItsFieldsAndNotByItsWords(t *testing.T) {
	lock := holdup.Reason{Kind: holdup.LockBlocked, Host: "db1", Lock: "/hush", Cause: "it has held it", Remedy: "rm /hush/db1"}
	for _, text := range []string{"any words about /hush", "late: " + lock.String() + "; more about /hush"} {
		report := &apiv1.HostReport{
			Alarms:    []*apiv1.Alarm{{Prefix: "/app", Message: text, Reason: reasons.Message(lock)}},
			LockWaits: []*apiv1.LockWait{{Prefix: "/app", Why: text, Reason: reasons.Message(lock)}},
		}
		seenBy := func(prefixes ...string) string {
			return fleet.SeenBy([]*apiv1.Host{{Report: report}}, func(p string) bool { return slices.Contains(prefixes, p) })[0].String()
		}
		if got := seenBy("/app", "/hush"); strings.Count(got, text) != 2 {
			t.Errorf("a reader of the lock gets %s", got)
		}
		if got := seenBy("/app"); strings.Contains(got, "hush") || strings.Count(got, "db1 blocks a restart lock: it has held it") != 2 {
			t.Errorf("a reader of the mirror gets %s", got)
		}
		if got := seenBy("/hush"); strings.Contains(got, "hush") || strings.Contains(got, "db1") {
			t.Errorf("one that may not read the mirror gets %s", got)
		}
	}
}

type failingProbe struct{ fake.NoMirrors }

func (failingProbe) Status() ([]*apiv1.Mirror, []*apiv1.Trigger) {
	return []*apiv1.Mirror{{Prefix: "/certs", State: "ok", ProbeFails: true}, {Prefix: "/site", State: "ok"}}, nil
}

func TestFailingProbeIsANoteThatNamesOnlyReadablePrefixes(t *testing.T) {
	s := newHost(t, &fake.Network{})
	s.own.Mirrors = failingProbe{}
	key, err := record.ParsePublicKey(fake.SamplePeers["web2"])
	if err != nil {
		t.Fatal(err)
	}
	for prefix, want := range map[string]string{"/certs": "note: the probe for /certs fails", "/other": "note: a probe fails"} {
		s.store.InForce = fake.Policy(2, prefix)
		r := &apiv1.HostReport{}
		err := proto.Unmarshal(s.own.Report(key), r)
		if got := api.HostProblems(&apiv1.Host{Report: r}, false); err != nil || len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("a reader of %s: %q, %v", prefix, got, err)
		}
	}
}

// TestReportIsForTheAsker: what an agent tells a member is narrowed by the rights of that member.
func TestReportIsForTheAsker(t *testing.T) {
	s := newHost(t, &fake.Network{})
	m := s.own
	m.Mirrors = fake.SampleMirrors{}
	m.Alarms.Raise("trigger-failed", "nginx", "exit status 1")
	m.Alarms.Raise("mirror-failing", "certs", "/certs/web is gone")
	key, err := record.ParsePublicKey(fake.SamplePeers["web2"])
	if err != nil {
		t.Fatal(err)
	}
	for prefix, want := range map[string]string{"/": "nginx certs", "/certs": " certs", "/other": " "} {
		s.store.InForce = fake.Policy(2, prefix)
		r := &apiv1.HostReport{}
		if err := proto.Unmarshal(m.Report(key), r); err != nil || len(r.GetAlarms()) != 2 || r.GetMirrors() != 2 || r.GetSplayMs() != 5000 {
			t.Fatalf("%v, %v", r, err)
		}
		got := r.GetAlarms()[0].GetSubject() + " " + r.GetAlarms()[1].GetSubject()
		if names := r.GetAlarms()[0].GetName() + " " + r.GetAlarms()[1].GetName(); names != want || r.GetAlarms()[1].GetPosition() == "" {
			t.Errorf("a reader of %s gets the wrong names: %v", prefix, r)
		}
		if got != want || strings.Contains(r.String(), "is gone") != strings.Contains(want, "certs") {
			t.Errorf("a reader of %s: %v", prefix, r)
		}
	}
}

// TestG7_ListingLeavesOutWhatOneMayNotRead holds that a member learns of no path that it may not read.
func TestG7_ListingLeavesOutWhatOneMayNotRead(t *testing.T) {
	f := fake.NewStore()
	f.InForce = fake.Policy(1, "/a")
	for _, path := range []string{"/a", "/secret/b", "/.sys/c"} {
		f.Items[path] = crdtstore.Item{Path: path, Version: record.Version{HLC: 1}}
	}
	var paths []string
	withheld, err := fleet.Responder{Store: f}.Listing(f.Self, func(e progress.PathVersion) error { paths = append(paths, e.Path); return nil })
	if err != nil || withheld != 1 || !slices.Equal(paths, []string{"/a"}) {
		t.Errorf("%v, %d, %v", paths, withheld, err)
	}
}
