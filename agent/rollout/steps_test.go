package rollout

import (
	"bytes"
	"crypto/ed25519"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/internal/record"
)

func TestChoose(t *testing.T) {
	t.Parallel()
	var hosts []Host
	for _, name := range []string{"db1", "web3", "web1", "web2", "web4", "web5", "web6", "web7", "web8", "web9"} {
		hosts = append(hosts, Host{ID: "id-" + name, Name: name, Known: true, Able: true})
	}
	hosts = append(hosts, Host{Name: "bare", ID: "id-bare", Known: true}, Host{Name: "gone", ID: "id-gone", Why: "not connected"})
	for _, c := range []struct{ step, reached, want string }{
		{"1", "", "db1"},
		{"3", "db1", "web1 web2"},
		{"3", "db1 web1 web2 web3", ""},
		{"10%", "", "db1"},
		{"11%", "", "db1 web1"},
		{"50%", "web9", "db1 web1 web2 web3"},
		{"web1", "", "web1"},
		{"web1", "web1", ""},
		{"id-web2", "", "web2"},
		{"web[1-3]", "web2", "web1 web3"},
		{"all", "db1 web1 web2 web3 web4 web5", "web6 web7 web8 web9"},
		{"100%", "db1 web1 web2 web3 web4 web5", "web6 web7 web8 web9"},
		{"web10", "", `step "web10": no connected host of this name may read the prefix; hosts that can take part: db1, web1, web2, web3, web4, web5, web6, web7, web8, web9`},
		{"bare", "", `step "bare": bare cannot take part: no template of it, and no mirror in mode pull, uses what changes`},
		{"gone", "", `step "gone": gone cannot take part: not connected`},
	} {
		var reached []string
		for name := range strings.FieldsSeq(c.reached) {
			reached = append(reached, "id-"+name)
		}
		more, err := choose(c.step, hosts, reached)
		var names []string
		for _, h := range more {
			names = append(names, h.Name)
		}
		got := strings.Join(names, " ")
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s after %q: %q, want %q", c.step, c.reached, got, c.want)
		}
	}
}

func TestNoHostCanTakePart(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"1", "10%", "all"} {
		if more, err := choose(step, []Host{{ID: "id-bare", Name: "bare", Known: true}}, nil); len(more) > 0 || err != nil {
			t.Errorf("%s: %v, %v; want no host", step, more, err)
		}
	}
}

func TestParseSteps(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]string{"1": "1,all", "10%,100%": "10%,100%", "web1, all": "web1,all", "web*": "web*,all", "all": "all",
		"": "", "1,": "", "0": "", "0%": "", "101%": "", "web[": "", "99999999999999999999": "", "web1 all": "", "web1;all": "", "10 %": ""} {
		if steps, err := ParseSteps(strings.Split(words, ",")); strings.Join(steps, ",") != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", words, steps, err, want)
		}
	}
	if steps, err := ParseSteps(nil); err == nil {
		t.Errorf("no steps at all: %q", steps)
	}
}

func TestPathsOfARollout(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"/", "/conf", "/conf/nginx"} {
		path := FilePath(prefix, "a/b")
		if target, ok := Target(path); !ok || target != strings.TrimSuffix(prefix, "/")+"/a/b" {
			t.Errorf("%s is for %s", path, target)
		}
		if Steers(path) || Steers(DriverPath(prefix)) || !Steers(PlanPath(prefix)) || !Steers(ReachedPath(prefix)) {
			t.Errorf("%s: the plan and the hosts steer, nothing else", prefix)
		}
		if _, ok := Target(PlanPath(prefix)); ok {
			t.Errorf("%s is for no path", PlanPath(prefix))
		}
	}
	for _, text := range []string{"", "[]", `{"changes":[{"path":"../x"}]}`, `{"changes":[{"path":""}]}`, `{"changes":[{"path":"/x"}]}`} {
		if _, err := ParsePlan([]byte(text)); err == nil {
			t.Errorf("a plan %q is valid", text)
		}
	}
}

func TestStepTakesThePlainNameOfAnInvitedHost(t *testing.T) {
	host := func(name string, seed byte) Host {
		key := record.KeyOf(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize)))
		return Host{ID: key.String(), Name: acl.GuestAlias(name, key), Known: true, Able: true}
	}
	hosts := []Host{host("web1", 1), host("web2", 2), host("web2", 3)}
	if more, err := choose("web1", hosts, nil); err != nil || len(more) != 1 || more[0] != hosts[0] {
		t.Errorf("web1: %v, %v", more, err)
	}
	if more, err := choose("web2", hosts, nil); err == nil {
		t.Errorf("a name that two hosts have: %v", more)
	}
}
