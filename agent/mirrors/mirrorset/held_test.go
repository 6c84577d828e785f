package mirrorset

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// formerMember is the agent of a host that may no longer read /shop. Its syncagent-services runs, and has listed nothing.
type formerMember struct {
	*services
	t   *testing.T
	dir string
}

func newFormerMember(t *testing.T) *formerMember {
	m := &formerMember{t: t, dir: t.TempDir()}
	m.restart()
	m.says(followerReport())
	m.lists(&apiv1.HeldFiles{})
	return m
}

func followerReport() *apiv1.ReportMirrorRequest {
	r := report("/state/published", "pull")
	r.Mirror.Prefix = api.ServicesPrefix
	return r
}

func heldReport() *apiv1.ReportMirrorRequest {
	r := report("/etc/shop.conf", api.ModeTemplate)
	r.Mirror.Name, r.Mirror.State, r.Mirror.Cause = "shop", "held", alarmcode.CauseEnded
	return r
}

func heldList() *apiv1.HeldFiles {
	return &apiv1.HeldFiles{Services: []*apiv1.HeldFiles_Service{{Dir: "/etc/shop.conf", Name: "shop", Paths: []string{"/shop/password"}}}}
}

func (m *formerMember) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *formerMember) restart() {
	s, err := newServices(nil, filepath.Join(m.dir, "services.json"), slog.New(slog.DiscardHandler))
	m.must(err)
	s.isDenied = func(prefix string) bool { return record.Overlap(prefix, "/shop") }
	m.services = s
}

func (m *formerMember) says(r *apiv1.ReportMirrorRequest) {
	_, _, err := m.take(r)
	m.must(err)
}

func (m *formerMember) lists(list *apiv1.HeldFiles) { m.must(m.takeHeld(list)) }

// want requires one obstacle to the erasure of a path with a part of its detail, or none for an empty part.
func (m *formerMember) want(path, part string) {
	m.t.Helper()
	var network record.NetworkID
	above := map[record.Tag]bool{}
	for _, tag := range network.Tags(path) {
		above[tag] = true
	}
	got := m.heldObstacles(&askedPaths{keys: map[record.Tag]bool{network.PathKey(path): true}, above: func() map[record.Tag]bool { return above }})
	if part == "" && len(got) == 0 {
		return
	}
	if part == "" || len(got) != 1 || got[0].Reason != erasure.Mirror || !strings.Contains(got[0].Detail, part) {
		m.t.Errorf("%s: want %q, got %+v", path, part, got)
	}
}

func TestG16_HeldFilesCountForTheirOwnPathsAcrossRestarts(t *testing.T) {
	t.Parallel()
	m := newFormerMember(t)
	m.lists(heldList())
	m.says(heldReport())
	m.want("/shop/password", "/shop/password: run there: syncagent mirror confirm shop")
	m.want("/shop/other", "")
	m.restart()
	m.want("/shop/password", "start syncagent-services")
	m.want("/shop/other", "")
	m.lists(&apiv1.HeldFiles{Incomplete: true})
	m.want("/shop/password", "mirror confirm shop")
}

func TestHeldFilesStopCounting(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*formerMember){
		"they are not listed": func(m *formerMember) { m.lists(&apiv1.HeldFiles{}) },
		"their removal is confirmed": func(m *formerMember) {
			r := heldReport()
			r.Result = &apiv1.MirrorResult{Removals: 1}
			m.says(r)
		},
		"syncagent-services is removed": func(m *formerMember) {
			r := followerReport()
			r.Ended = true
			m.says(r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newFormerMember(t)
			m.lists(heldList())
			end(m)
			m.want("/shop/password", "")
			m.restart()
			m.want("/shop/password", "")
		})
	}
}

func TestG16_EndedServiceCountsUntilTheNextList(t *testing.T) {
	t.Parallel()
	m := newFormerMember(t)
	for _, prefix := range []string{"/shop", "/open"} {
		r := report("/srv"+prefix, "pull")
		r.Mirror.Prefix = prefix
		m.says(r)
		m.restart() // so that the service does not run
		m.says(&apiv1.ReportMirrorRequest{Id: "unit", Ended: true, Mirror: &apiv1.Mirror{Prefix: "/", Dir: "/srv" + prefix}})
	}
	m.want("/shop/password", "/srv/shop has ended")
	m.want("/open/a", "")
	m.lists(&apiv1.HeldFiles{})
	m.want("/shop/password", "")
}

// An earlier release sends no list. Its report is asked, and so counts as of an earlier release.
func TestReportOfHeldFilesIsAskedOnlyWithoutAList(t *testing.T) {
	t.Parallel()
	m := &formerMember{t: t, dir: t.TempDir()}
	m.restart()
	m.says(heldReport())
	asked := func() bool {
		_, ask := m.listed()[0].MayHave()
		return ask
	}
	without := asked()
	m.lists(heldList())
	if with := asked(); !without || with {
		t.Errorf("asked without a list: %v, with one: %v", without, with)
	}
}

// wantConfirmable requires that the name of the held files fits some number of reports.
func (m *formerMember) wantConfirmable(want int) {
	m.t.Helper()
	if all, _ := m.namesakes("shop", true); len(all) != want {
		m.t.Fatalf("the name fits %d reports, want %d", len(all), want)
	}
}

// The follower sends no report while a confirmation waits for the lock of its state.
func TestHeldFilesOfASlowFollowerCanBeConfirmed(t *testing.T) {
	t.Parallel()
	m := newFormerMember(t)
	began := time.Now()
	m.says(heldReport())
	m.endSilent(began.Add(reportKept))
	m.wantConfirmable(1)
	m.endSilent(time.Now().Add(2 * reportKept))
	m.wantConfirmable(0)
}

func TestRestartedFollowerReplacesItsReportOfHeldFiles(t *testing.T) {
	t.Parallel()
	m := newFormerMember(t)
	m.says(heldReport())
	again := heldReport()
	again.Id = "after a crash"
	m.says(again)
	m.wantConfirmable(1)
}
