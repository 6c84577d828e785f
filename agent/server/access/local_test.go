package access

import (
	"crypto/ed25519"
	"errors"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// testPolicy returns a policy with these lines.
func testPolicy(t *testing.T, lines ...string) *acl.Policy {
	t.Helper()
	f, err := acl.Parse([]byte("syncagent-policy 1\n" + strings.Join(append(lines, ""), "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return acl.CompileFile(record.NetworkID{}, f)
}

func TestDeniedNamesLocalRules(t *testing.T) {
	user, err := ParseLocalRules([]LocalRule{{User: "1001", Rules: []string{"/a read"}}}).Local(77, Credentials{1001, nil})
	if err != nil {
		t.Fatal(err)
	}
	for c, want := range map[*Caller]bool{user: true, AsAgent("root"): false} {
		err := c.Denied("read /b")
		if !errors.Is(err, crdtstore.ErrDenied) || strings.Contains(err.Error(), "local_rules") != want {
			t.Errorf("%s: %v", c.Name, err)
		}
	}
}

func TestLocalCaller(t *testing.T) {
	rules := ParseLocalRules([]LocalRule{
		{User: "1001", Rules: []string{"/certs rw", "/public read"}},
		{Group: "2000", Rules: []string{"/drop write"}},
		{Group: "2001", As: "web1"},
		{User: "1003", Rules: []string{"/ rw", "control"}},
		{User: "nobody-has-this-name", Rules: []string{"/ rw", "control"}},
	})
	const own = 77
	web1 := record.KeyOf(ed25519.NewKeyFromSeed(make([]byte, 32)))
	p := testPolicy(t, "identity web1 "+web1.String(), "web1 /metrics read")
	for _, test := range []struct {
		name                  string
		of                    Credentials
		refused               bool
		reads, writes, denied []string
		control               bool
	}{
		{"user", Credentials{1001, []uint32{5}}, false, []string{"/certs", "/certs/a", "/public/x"}, []string{"/certs/a"}, []string{"/certs2", "/drop/x", "/"}, false},
		{"user and group", Credentials{1001, []uint32{5, 2000}}, false, []string{"/certs/a"}, []string{"/certs/a", "/drop/x"}, []string{"/other"}, false},
		{"group", Credentials{1002, []uint32{2000}}, false, nil, []string{"/drop", "/drop/x"}, []string{"/certs/a", "/"}, false},
		{"as an identity", Credentials{1002, []uint32{2001}}, false, []string{"/metrics/a"}, nil, []string{"/certs/a", "/"}, false},
		{"a user's number as group", Credentials{2000, []uint32{1001}}, true, nil, nil, nil, false},
		{"nobody", Credentials{65534, []uint32{65534}}, true, nil, nil, nil, false},
		{"no group at all", Credentials{65534, nil}, true, nil, nil, nil, false},
		{"control", Credentials{1003, nil}, false, []string{"/a"}, []string{"/a"}, nil, true},
		{"root", Credentials{0, nil}, false, []string{"/a"}, []string{"/a"}, nil, true},
		{"the agent's own user", Credentials{own, nil}, false, []string{"/a"}, []string{"/a"}, nil, true},
	} {
		c, err := rules.Local(own, test.of)
		if (err != nil) != test.refused {
			t.Errorf("%s: refused: %v", test.name, err)
		}
		if err != nil {
			continue
		}
		if c.Control != test.control {
			t.Errorf("%s: control %v", test.name, c.Control)
		}
		for _, path := range test.reads {
			if !c.MayRead(p, path) {
				t.Errorf("%s may not read %s", test.name, path)
			}
		}
		for _, path := range test.writes {
			if !c.MayWrite(p, path) {
				t.Errorf("%s may not write %s", test.name, path)
			}
		}
		for _, path := range test.denied {
			if c.MayRead(p, path) || c.MayWrite(p, path) {
				t.Errorf("%s may do something at %s", test.name, path)
			}
		}
	}
	missing := ParseLocalRules([]LocalRule{{Group: "nobody-has-this-name", Rules: []string{"/ rw"}}})
	if c, err := missing.Local(own, Credentials{1002, nil}); err == nil {
		t.Errorf("a rule whose group is missing is no rule, so that %+v acts as the agent", c)
	}
	if c, err := LocalRules(nil).Local(own, Credentials{65534, nil}); err != nil || !c.Control || c.Mark != "" {
		t.Errorf("without rules somebody does not act as the agent: %v", err)
	}
}
