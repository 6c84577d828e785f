package acl

import (
	"fmt"
	"strings"
	"testing"

	"syncagent/crdtstore/record"
)

const permanentRule = "invite-web /.sys/invite/permanent write\n"

func TestPermanentHostIsNotRetiredForSilence(t *testing.T) {
	seen := []record.Sighting{admission("invitation", "new", 1), beat("new", "web2", 1, record.Runs), admission("other", "second", 1)}
	p := policy(t, invitingText+permanentRule).WithHosts(testNetwork, seen, Observer{Now: day(5000)})
	if !p.Permanent(key("new")) || !p.Member(key("new")) {
		t.Error("the host of the permanent invitation is gone")
	}
	if p.Permanent(key("second")) || p.Live(key("second")) {
		t.Error("the host of another invitation stays too")
	}
}

// Agents of all releases compare this hash, and earlier ones print a struct of these fields.
func TestInvitationsAreHashedAsByEarlierReleases(t *testing.T) {
	by := policy(t, invitingText+permanentRule).File().Invitations()
	want := fmt.Sprintf("[{invite-web %s @web 2026-02-01 00:00:00 +0000 UTC 30 200} {invite-db %s @db 2026-02-01 00:00:00 +0000 UTC 10 200}]",
		key("invitation"), key("other"))
	if got := hashedForm(by); got != want || !by[0].Permanent {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestPlainNames(t *testing.T) {
	long, end := strings.Repeat("node", 12), key("late").String()[48:]
	guest := func(name, host string) Identity { return Identity{Alias: GuestAlias(name, key(host)), Key: key(host)} }
	for _, c := range []struct {
		name, word string
		file       File
		want       string // empty: an error
	}{
		{"unique", "web2", File{Identities: []Identity{guest("web2", "new"), guest("web3", "second")}}, "new"},
		{"longer than a heartbeat has room for", long, File{Identities: []Identity{guest(long, "new")}}, "new"},
		{"twice", "web2", File{Identities: []Identity{guest("web2", "new"), guest("web2", "second")}}, ""},
		{"the other one is retired", "web2", File{Identities: []Identity{guest("web2", "new"), guest("web2", "second")}, Retired: []Retired{{Key: key("new")}}}, "second"},
		{"a retired one begins like it", long + "1", File{Identities: []Identity{guest(long+"1", "new"), guest(long+"2", "second")}, Retired: []Retired{{Key: key("new")}}}, ""},
		{"an admin gave the name", "web2", File{Identities: []Identity{guest("web2", "new"), {Alias: "web2", Key: key("second")}}}, "second"},
		{"another key ends like it", end, File{Identities: []Identity{guest(end, "new"), guest("thief", "late")}}, ""},
	} {
		got, err := c.file.Find(c.word)
		if (err != nil) != (c.want == "") || err == nil && got != key(c.want) {
			t.Errorf("%s: %s, %v", c.name, got, err)
		}
	}
}
