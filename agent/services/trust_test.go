package services

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
)

func TestOnlyTheNewestSignedFileCounts(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(5, "a")))
	next := signed(6, "b")
	for name, tc := range map[string]struct {
		value []byte
		says  string
	}{
		"unsigned":        {mirrorsFile("b"), "not signed"},
		"empty":           {[]byte{}, "not signed"},
		"changed":         {bytes.Replace(next, []byte("/srv/b"), []byte("/etc/b"), 1), "signature is wrong"},
		"changed serial":  {bytes.Replace(signed(4, "b"), []byte(" 4 12D3"), []byte(" 7 12D3"), 1), "signature is wrong"},
		"with more lines": {append(bytes.Clone(next), "    - {name: c, prefix: /c, dir: /c}\n"...), "not signed"},
		"of a host":       {Sign(mirrorsFile("b"), network, 6, key("web1")).Encode(), "not an admin key"},
		"foreign":         {Sign(mirrorsFile("b"), record.NetworkID{2}, 6, key("admin")).Encode(), "another network"},
		"a policy":        {acl.Sign(policyText(9), network, key("admin")), "not signed"},
		"older":           {signed(4, "b"), "older"},
		"twin":            {signed(5, "b"), "older"},
		"huge":            {append(bytes.Repeat([]byte("#\n"), MaxText), next...), "more than"},
		"deleted":         {nil, "deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			h.t = t
			h.place(tc.value)
			wantText(t, fmt.Sprint(Check(t.Context(), h.env)), tc.says)
			wantText(t, fmt.Sprint(Make(t.Context(), h.env)), tc.says) // `mirror confirm` skips the check
			wantText(t, h.report().Refusal, tc.says)
			h.wantUnits("a")
			wantText(t, h.stopped(), "")
			h.place(signed(5, "a"))
		})
	}
	h.t = t
	must(t, h.take(next))
	h.wantUnits("b")
	wantText(t, h.report().Refusal, "")
}

// A host puts the file in force back before the next one has had its turn, so the mirror sees no change.
func TestHiddenFileIsReported(t *testing.T) {
	h := newHost(t, "")
	old, next := signed(5, "a"), signed(6, "b")
	must(t, h.take(old))
	for _, tc := range []struct {
		history [][]byte
		says    string
	}{
		{[][]byte{next, old}, ""},
		{[][]byte{old, next, old}, "replaced or deleted"},
		{[][]byte{nil, old}, "replaced or deleted"},
		{[][]byte{next, old, next, Sign(mirrorsFile("c"), network, 9, key("web1")).Encode()}, ""},
	} {
		h.setHistory(tc.history...)
		must(t, h.look())
		wantText(t, h.report().NotRun, tc.says)
	}
	h.wantUnits("a")
}

func TestGroupsComeFromSignedPolicies(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(5, "a")))
	h.showPolicy(policyText(3, "group @db web1"), "web1")
	must(t, h.look())
	h.wantUnits("a")
	wantText(t, h.report().NotRun, "no signature by an admin")

	h.showPolicy(policyText(1, "group @db web1"), "admin")
	must(t, h.look())
	h.wantUnits("a")
	wantText(t, h.report().NotRun, "older")

	h.showPolicy(policyText(2, "group @web web1"), "admin")
	h.writeKey(h.cfg.IdentityFile(), "db1") // the agent's user owns this file
	must(t, h.look())
	h.wantUnits("a")
	wantText(t, h.report().NotRun, "another identity")
	h.writeKey(h.cfg.IdentityFile(), "web1")

	h.showPolicy(policyText(3, "group @db web1"), "admin")
	must(t, h.look())
	h.wantUnits("a")
	h.placeFor("@db", signed(5, "a"))
	must(t, Make(t.Context(), h.env))
	h.wantUnits("db")
	wantText(t, h.report().NotRun, "")

	h.showPolicy(policyText(4, "group @web web1", "revoke "+record.KeyOf(key("web1")).String()), "admin")
	wantText(t, fmt.Sprint(h.look()), "does not admit")
	h.wantUnits("db")
}

func TestInvitedHostHasTheGroupOfItsInvitation(t *testing.T) {
	text := policyText(3, "group @web web1", "@web peer")
	for _, group := range []string{"web", "db"} {
		var err error
		text, err = acl.Invite(text, acl.Invitation{Name: "invite-" + group, Key: record.KeyOf(key(group)), Group: "@" + group, Until: time.Unix(2e9, 0), Away: 1, Hosts: 1})
		must(t, err)
	}
	h := newHost(t, "web")
	h.showPolicy(text, "admin")
	h.writeKey(h.cfg.InvitationFile(), "db") // too late: root has noted the first
	must(t, h.take(signed(5, "a")))
	h.wantUnits("a")

	h.showPolicy(acl.SetHeader(fmt.Appendln(text, "revoke", record.KeyOf(key("web"))), network, 4), "admin")
	wantText(t, fmt.Sprint(h.take(signed(6, "b"))), "does not admit")
	h.wantUnits("a")
}

func TestHandoverEndsTheOldKey(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1<<60, "a"))) // a thief would choose such a serial
	handover, err := acl.Pin(network, []record.PublicKey{record.KeyOf(key("admin"))}).
		HandOver([]record.PublicKey{record.KeyOf(key("next"))}, time.Now(), key("admin"))
	must(t, err)
	h.showPolicy(acl.WithHandovers(policyText(3, "group @web web1"), []acl.Handover{handover}), "next")
	must(t, h.look())
	h.wantUnits("a")
	wantText(t, h.report().NotRun, "no admin any more")
	h.setHistory(Sign(mirrorsFile("x"), network, 9, key("forger")).Encode(), signed(1<<60, "a"))
	must(t, withHost(t.Context(), h.env, func(locked *host) error {
		c, err := ReadCopy(t.Context(), h.env, "@web", network, locked.admins)
		if c.Newest != nil || len(c.History) != 1 {
			t.Errorf("the file of the old key must count for the plan, and for nothing else: %+v", c)
		}
		return err
	}))

	h.showPolicy(policyText(9, "group @web web1"), "admin") // the agent hides the handover
	wantText(t, fmt.Sprint(h.take(signed(1<<61, "b"))), "not an admin key")
	must(t, h.take(Sign(mirrorsFile("c"), network, 7, key("next")).Encode()))
	h.wantUnits("c")
}

func TestConfigurationOfOthersIsRefused(t *testing.T) {
	h := newHost(t, "")
	must(t, os.Chmod(h.cfg.File, 0o666))
	wantText(t, fmt.Sprint(h.take(signed(5, "a"))), "only root may")
	wantText(t, h.report().NotRun, "only root may")
	h.wantUnits("")
}

func FuzzParseSigned(f *testing.F) {
	f.Add(signed(5, "a"))
	f.Fuzz(func(t *testing.T, value []byte) {
		if s, err := ParseSigned(value); err == nil {
			_, _ = s.For("web1", []string{"@web"})
			if !bytes.Equal(s.Encode(), value) {
				t.Error("it has another encoding")
			}
		}
	})
}
