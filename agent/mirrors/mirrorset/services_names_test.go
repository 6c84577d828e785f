package mirrorset

import (
	"path/filepath"
	"slices"
	"testing"

	"syncagent/agent/api"
)

func TestServicesHaveDistinctNames(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "services.json")
	want := []string{"certs", "syncagent-mirror@web", "syncagent-render@web", "syncagent-mirror@app", "/e", "/f", "/g"}
	for _, runs := range []bool{true, false} { // then the agent has restarted, and they are gone
		s, err := newServices(nil, file, quiet())
		if err != nil {
			t.Fatal(err)
		}
		s.taken = func() []string { return []string{"app"} }
		for _, one := range [][3]string{
			{"/a", "pull", "certs"}, {"/b", "pull", "web"}, {"/c", api.ModeTemplate, "web"}, {"/d", "pull", "app"},
			{"/e", "pull", "twin"}, {"/f", "pull", "twin"}, {"/g", "pull", ""},
		} {
			r := report(one[0], one[1])
			r.Mirror.Name = one[2]
			if runs {
				_, _, _ = s.take(r)
			}
		}
		var names []string
		list := statusOf(s)
		for _, m := range list {
			names = append(names, m.GetName())
		}
		if !slices.Equal(names, want) {
			t.Errorf("running %t: %q", runs, names)
		}
		for _, name := range []string{"certs", "/a"} {
			if one, _ := s.find(name, runs); one == nil || one.last.Status.GetDir() != "/a" {
				t.Errorf("running %t: commands do not find %s", runs, name)
			}
		}
	}
}

func TestServiceMayHaveTheNameOfTheFollower(t *testing.T) {
	t.Parallel()
	s, err := newServices(nil, "", quiet())
	if err != nil {
		t.Fatal(err)
	}
	follower, other := report("/a", "pull"), report("/b", "pull")
	follower.Mirror.Name, follower.Mirror.Prefix, other.Mirror.Name = "services", api.ServicesPrefix, "services"
	_, _, _ = s.take(follower)
	if list := statusOf(s); list[0].GetName() != "services" {
		t.Errorf("alone, the follower is %q", list[0].GetName())
	}
	_, _, _ = s.take(other)
	if list := statusOf(s); list[0].GetName() != "syncagent-services" || list[1].GetName() != "syncagent-mirror@services" {
		t.Errorf("the follower is %q, the other service %q", list[0].GetName(), list[1].GetName())
	}
}
