package acl

import (
	"fmt"
	"strings"
	"testing"

	"syncagent/internal/record"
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

func TestInheritedNameNeedsTheReplacedKey(t *testing.T) {
	heir := Identity{Alias: GuestAlias("web2", key("new")), Key: key("second")}
	f := File{Identities: []Identity{heir}}
	if _, err := f.Find("web2"); err == nil {
		t.Error("a name that only has the form of a full one is found by its beginning")
	}
	f.Former = []KeyLine{{Key: key("new")}}
	if got, err := f.Find("web2"); got != heir.Key {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestHeirKeepsItsOwnLines(t *testing.T) {
	heir := GuestAlias("web2", key("second"))
	text := fmt.Appendf(nil, "identity web2 %s\nidentity %s %s\ngroup @a web2\ngroup @b %[2]s\n"+
		"@a /a read\n@b /b read\n%[2]s /c read\ntest allow %[2]s /a read\ntest allow @a /b read\ntest allow web2 /c read\n", key("new"), heir, key("second"))
	text, err := Replace(text, Identity{Alias: "web2", Key: key("second")}, day(1))
	if err != nil {
		t.Fatal(err)
	}
	if failed := policy(t, string(text)).RunTests(); len(failed) > 0 {
		t.Errorf("%v in\n%s", failed, text)
	}
}

func TestInvitationsToRenew(t *testing.T) {
	text := []byte(fill(invitingText + permanentRule))
	first, _ := mustParse(t, string(text)).Invitation(key("invitation"))
	must := func(text []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	next := Invitation{Name: "next", Key: key("late"), Group: "@web", Until: first.Until.AddDate(1, 0, 0), Away: 1, Hosts: 1}
	passing := must(Invite(text, next))
	next.Permanent = true
	retired := must(Retire(text, first.Key, first.Until.AddDate(0, 0, -5)))
	reverted, _, err := Inherit(text, mustParse(t, string(retired)))
	for _, c := range []struct {
		name      string
		text      []byte
		day, want int // the day counts from its end
	}{
		{"early", text, -31, 0},
		{"soon", text, -29, 1},
		{"ended", text, 100, 1},
		{"renewed", must(Invite(text, next)), 1, 0},
		{"followed by one that is not permanent", passing, 1, 1},
		{"retired", retired, 1, 0},
		{"retired after its end", must(Retire(text, first.Key, first.Until.AddDate(0, 0, 1))), 2, 0},
		{"retired and reverted", must(reverted, err), 1, 0},
		{"revoked", must(Revoke(text, first.Key, nil)), 1, 0},
	} {
		if got := policy(t, string(c.text)).InvitationsToRenew(first.Until.AddDate(0, 0, c.day)); len(got) != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
