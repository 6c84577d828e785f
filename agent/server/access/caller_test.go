package access

import (
	"context"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/internal/record"
)

// A request without a caller may do nothing, so a handler that is reached around the listeners fails closed.
func TestNobodyMayDoNothing(t *testing.T) {
	c, p := CallerOf(context.Background()), testPolicy(t)
	if c.MayRead(p, "/a") || c.MayWrite(p, "/a") || c.CheckControl("x") == nil || c.CheckPolicy() == nil || c.CheckReadAll(p, "x") == nil {
		t.Error("nobody may do something")
	}
}

// Without a policy nobody may read. A caller that controls the agent must still be able to preview one.
func TestOnlyControlReadsAllWithoutAPolicy(t *testing.T) {
	controls, reads := AsAgent("x"), &Caller{Rights: everything{}}
	if err := controls.CheckReadAll(nil, "x"); err != nil {
		t.Error(err)
	}
	if reads.CheckReadAll(nil, "x") == nil {
		t.Error("a caller that does not control the agent may read all without a policy")
	}
}

func TestReadsAlike(t *testing.T) {
	policy := func(rules string) *acl.Policy {
		f, err := acl.Parse([]byte("syncagent-policy 1\n" + strings.ReplaceAll(rules, ";", "\n") + "\n"))
		if err != nil {
			t.Fatal(err)
		}
		return acl.CompileFile(record.NetworkID{}, f)
	}
	c := &Caller{Rights: subjectRights{names: []string{"cn:r"}}}
	for _, test := range []struct {
		a, b, prefix string
		alike        bool
	}{
		{"cn:r /m read", "cn:r /m read;cn:other /m read", "/m", true},
		{"cn:r /m read", "cn:r /m read;cn:other /x read", "/", true},
		{"cn:r /m read", "cn:r /m read;cn:r /x read", "/m", true},
		{"cn:r /m read", "cn:r / read", "/m", true},
		{"cn:r /m read", "cn:r /m read;cn:r /x/y read", "/", false},
		{"cn:r /m read", "cn:r /m/a read", "/m", false},
		{"cn:r /m/a read", "cn:r /m/a/b read", "/m", false},
		{"cn:r /m read", "cn:other /m read", "/m/a", false},
	} {
		a, b := policy(test.a), policy(test.b)
		if c.ReadsAlike(a, b, test.prefix) != test.alike || c.ReadsAlike(b, a, test.prefix) != test.alike {
			t.Errorf("%+v: got the opposite", test)
		}
	}
}
