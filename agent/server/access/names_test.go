package access

import "testing"

func TestLocalRulesOfNames(t *testing.T) {
	rules := ParseLocalRules([]LocalRule{
		{User: "cn:acme", Rules: []string{"/certs write", "control"}},
		{User: "cn:no valid name", Rules: []string{"/ rw"}},
	})
	if c, err := rules.Local(77, Credentials{UID: 1001}); err != nil || !c.Unrestricted() {
		t.Errorf("a local user is limited: %+v, %v", c, err)
	}
	rules = append(rules, ParseLocalRules([]LocalRule{{User: "1002", Rules: []string{"/ rw"}}})...)
	if _, err := rules.Local(77, Credentials{UID: 1001}); err == nil {
		t.Error("a local user without an entry is let in")
	}
	for name, writes := range map[string]bool{"cn:acme": true, "cn:ACME": false, "cn:acme2": false, "cn:1002": false} {
		before := &Caller{Name: name, Rights: subjectRights{names: []string{name}}, Mark: markOf(name)}
		c := rules.Extend(before)
		if c.MayWrite(nil, "/certs/a") != writes || c.Equal(before) == writes {
			t.Errorf("%s: %+v", name, c)
		}
		if c.Control || c.Policy || c.MayRead(nil, "/certs/a") || c.MayWrite(nil, "/certs2") {
			t.Errorf("%s has too many rights: %+v", name, c)
		}
	}
}
