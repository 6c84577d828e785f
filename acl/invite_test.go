package acl

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

const invitingText = `
identity web1 $web1
identity invite-web $invitation
retired $invitation 2026-02-01T00:00:00Z
identity invite-db $other
retired $other 2026-02-01T00:00:00Z
identity writer $writer
group @web web1
group @db
@web peer
@web /certs read
@web /hosts/{self} rw
@db /db read
* /public read
invite-web /.sys/invite/@web/30d/200 write
invite-db /.sys/invite/@db/10d/200 write
writer /.sys/invite/@web/30d/200 write
`

// day is when something was seen: days after the first of January 2026.
func day(n float64) time.Time {
	return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(n * 24 * float64(time.Hour)))
}

func admission(by, host string, at float64) record.Sighting {
	return record.Sighting{By: key(by), Host: key(host), At: record.HLCFromMilli(day(at).UnixMilli())}
}

func life(host, name string, at float64) record.Sighting {
	return record.Sighting{By: key(host), Host: key(host), Name: name, At: record.HLCFromMilli(day(at).UnixMilli())}
}

// beat is life as this release says it.
func beat(host, name string, at float64, p record.Pulse) record.Sighting {
	return record.Heartbeat(key(host), name, day(at).UnixMilli(), p)
}

// described returns what the policy says about some hosts.
func described(t *testing.T, p *Policy, now float64, seen []record.Sighting) string {
	t.Helper()
	p = p.WithHosts(testNetwork, seen, Observer{Now: day(now)})
	s := fmt.Sprintf("%x", p.Judge())
	for _, host := range []string{"new", "second", "late", "uninvited", "web1"} {
		k := key(host)
		own := testNetwork.Tags("/hosts/" + p.Alias(k) + "/x")
		s += fmt.Sprintln("", host, p.Alias(k), p.Member(k), p.Live(k), may(t, p, k, "/certs/x"), may(t, p, k, "/db/x"), may(t, p, k, "/public/x"),
			p.Allowed(k, own, record.Version{HLC: record.HLCFromMilli(day(2).UnixMilli())}))
	}
	return s
}

func TestG2_InvitedHostsWhateverTheOrder(t *testing.T) {
	p, r := policy(t, invitingText), newRand(t)
	hosts := []string{"new", "second", "late", "uninvited", "web1"}
	for range 200 {
		var seen []record.Sighting
		for range r.IntN(20) {
			host, at := hosts[r.IntN(len(hosts))], float64(r.IntN(50))
			if r.IntN(2) == 0 {
				seen = append(seen, beat(host, []string{"a", "b", "!"}[r.IntN(3)], at, record.Pulse(r.IntN(4))))
			} else {
				seen = append(seen, admission([]string{"invitation", "other", "writer", "stranger"}[r.IntN(4)], host, at))
			}
		}
		want := described(t, p, 40, seen)
		for range 5 {
			r.Shuffle(len(seen), func(i, j int) { seen[i], seen[j] = seen[j], seen[i] })
			if got := described(t, p, 40, slices.Concat(seen, seen)); got != want {
				t.Fatalf("the order of %v matters:\n%s\n%s", seen, want, got)
			}
		}
	}
}

func TestInvitedHosts(t *testing.T) {
	end := "-" + key("new").String()[40:]
	for _, c := range []struct {
		name, text string // the text has this line, too
		seen       []record.Sighting
		now        float64
		alias      string // of the new host; empty: nobody
		rights     string // at /certs/x and /db/x
		member     bool
	}{
		{"invited", "", []record.Sighting{admission("invitation", "new", 1), life("new", "web", 1)}, 2, "web" + end, "r,", true},
		{"without a name", "", []record.Sighting{admission("invitation", "new", 1)}, 2, "host" + end, "r,", true},
		{"with an invalid name", "", []record.Sighting{admission("invitation", "new", 1), life("new", "a b", 1)}, 2, "host" + end, "r,", true},
		{"renamed", "", []record.Sighting{admission("invitation", "new", 1), beat("new", "b", 1, record.Runs), beat("new", "a", 2, record.Stops)}, 2, "b" + end, "r,", true},
		{"renamed after an upgrade", "", []record.Sighting{admission("invitation", "new", 1), life("new", "b", 1), beat("new", "a", 2, record.Runs)}, 2, "b" + end, "r,", true},
		{"silent since less than its time", "", []record.Sighting{admission("invitation", "new", 1), beat("new", "web", 5, record.Runs)}, 35.4, "web" + end, "r,", true},
		{"silent for too long", "", []record.Sighting{admission("invitation", "new", 1), beat("new", "web", 5, record.Runs)}, 35.6, "web" + end, ",", false},
		{"stopped", "", []record.Sighting{admission("invitation", "new", 1), beat("new", "web", 5, record.Stops)}, 34.9, "web" + end, "r,", true},
		{"stopped for too long", "", []record.Sighting{admission("invitation", "new", 1), beat("new", "web", 5, record.Stops)}, 35.1, "web" + end, ",", false},
		{"renamed by an earlier release", "", []record.Sighting{admission("invitation", "new", 1), life("new", "b", 1), life("new", "a", 2)}, 2, "a" + end, "r,", true},
		{"with a long name", "", []record.Sighting{admission("invitation", "new", 1), life("new", strings.Repeat("n", 63), 1)}, 2, strings.Repeat("n", 32) + end, "r,", true},
		{"into two groups", "", []record.Sighting{admission("invitation", "new", 1), admission("other", "new", 1)}, 2, "host" + end, "r,r", true},
		{"into a group of no members", "", []record.Sighting{admission("other", "new", 1)}, 2, "host" + end, ",r", false},
		{"on the last day", "", []record.Sighting{admission("invitation", "new", 31)}, 40, "host" + end, "r,", true},
		{"after the end", "", []record.Sighting{admission("invitation", "new", 31.1)}, 40, "", ",", false},
		{"alive, not invited", "", []record.Sighting{life("new", "web", 1)}, 2, "", ",", false},
		{"by a member", "", []record.Sighting{admission("web1", "new", 1)}, 2, "", ",", false},
		{"by a host with the rule of an invitation", "", []record.Sighting{admission("writer", "new", 1)}, 2, "", ",", false},
		{"by a revoked invitation", "revoke $invitation", []record.Sighting{admission("invitation", "new", 1)}, 2, "", ",", false},
		{"away for 29 days", "", []record.Sighting{admission("invitation", "new", 1), life("new", "web", 5)}, 34, "web" + end, "r,", true},
		{"away for too long", "", []record.Sighting{admission("invitation", "new", 1), life("new", "web", 5)}, 36, "web" + end, ",", false},
		{"back", "", []record.Sighting{admission("invitation", "new", 1), life("new", "web", 5), life("new", "web", 40)}, 41, "web" + end, "r,", true},
		{"revoked", "revoke $new", []record.Sighting{admission("invitation", "new", 1)}, 2, "", ",", false},
		{"former", "former $new", []record.Sighting{admission("invitation", "new", 1)}, 2, "", ",", false},
		{"named by the text", "identity db1 $new", []record.Sighting{admission("invitation", "new", 1)}, 2, "db1", ",", false},
		{"with a name that the text gives", "host" + end + " /db read", []record.Sighting{admission("invitation", "new", 1)}, 2, "", ",", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := policy(t, invitingText+c.text+"\n").WithHosts(testNetwork, c.seen, Observer{Now: day(c.now)})
			k := key("new")
			rights := may(t, p, k, "/certs/x") + "," + may(t, p, k, "/db/x")
			if p.Alias(k) != c.alias || rights != c.rights || p.Member(k) != c.member {
				t.Errorf("it is %q, member %v, with rights %s; want %q, %v, %s", p.Alias(k), p.Member(k), rights, c.alias, c.member, c.rights)
			}
		})
	}
}

func TestGuestsTakeNoRoomInTheText(t *testing.T) {
	seen := []record.Sighting{admission("invitation", "new", 1), life("new", "web", 1)}
	guests := policy(t, invitingText).WithHosts(testNetwork, seen, Observer{Now: day(2)}).GuestLines()
	text := header(1) + fill(invitingText)
	text += strings.Repeat("\n", MaxText-len(text))
	all, err := ParseWithGuests([]byte(text), guests)
	if err != nil || all.AliasOf(key("new")) == "" {
		t.Fatalf("a text of the full size: %v", err)
	}
	if _, err := ParseWithGuests([]byte(text+"#\n"), guests); err == nil {
		t.Error("a text over the limit was taken")
	}
}

// TestAdopt: a guest is found by its own name and by that in the policy, and gets lines that make it what it is.
func TestAdopt(t *testing.T) {
	seen := []record.Sighting{
		admission("invitation", "new", 1), admission("other", "new", 1), life("new", "web", 1), admission("invitation", "second", 1), life("second", "web1", 1),
	}
	p := policy(t, invitingText).WithHosts(testNetwork, seen, Observer{Now: day(2)})
	text := []byte(header(1) + fill(invitingText))
	all := mustParse(t, string(text)+p.GuestLines())
	for word, want := range map[string]string{"web": "new", p.Alias(key("new")): "new", "web1": "web1", p.Alias(key("second")): "second"} {
		if got, err := all.Find(word); err != nil || got != key(want) {
			t.Errorf("%s is %s, %v; want %s", word, got, err, want)
		}
	}
	text, err := Adopt(text, all, key("new"))
	if err != nil {
		t.Fatal(err)
	}
	alone := CompileFile(testNetwork, mustParse(t, string(text)))
	for _, path := range []string{"/certs/x", "/db/x", "/hosts/" + p.Alias(key("new")) + "/x"} {
		if got, want := may(t, alone, key("new"), path), may(t, p, key("new"), path); got != want || want == "" {
			t.Errorf("at %s it has the rights %q, and had %q", path, got, want)
		}
	}
	if again, err := Adopt(text, all, key("web1")); err != nil || string(again) != string(text) {
		t.Errorf("the text of another host changes: %v, %s", err, again)
	}
}

func TestG6_RetiredInvitedHostKeepsWhatItWrote(t *testing.T) {
	p := policy(t, invitingText).WithHosts(testNetwork, []record.Sighting{admission("invitation", "new", 1)}, Observer{Now: day(40)})
	own := testNetwork.Tags("/hosts/" + p.Alias(key("new")) + "/x")
	for at, want := range map[float64]bool{30: true, 32: false} {
		if got := p.Allowed(key("new"), own, record.Version{HLC: record.HLCFromMilli(day(at).UnixMilli())}); got != want {
			t.Errorf("what it wrote on day %v counts: %v", at, got)
		}
	}
}

func TestG7_NobodyReadsSightings(t *testing.T) {
	p := policy(t, invitingText+"@web /.sys rw\n")
	s := admission("invitation", "new", 1)
	tags := s.Write(testNetwork).Slots[0].Tags
	if p.MayRead(key("web1"), tags) || p.MayWrite(key("web1"), tags) {
		t.Error("a rule covers sightings: their entries would be asked for, and there are none")
	}
}

func TestG7_NobodyReadsOrders(t *testing.T) {
	p := policy(t, invitingText+"@web /.sys rw\n")
	tags := erasure.Sign(testNetwork, private("admin"), 1, []erasure.Item{{Kind: erasure.None}})[0].Slots[0].Tags
	if p.MayRead(key("web1"), tags) || p.MayWrite(key("web1"), tags) {
		t.Error("a rule covers orders: their entries would be asked for, and there are none")
	}
}

func TestInvite(t *testing.T) {
	i := Invitation{Name: "invite-web", Key: key("invitation"), Group: "@web", Until: day(31), Away: 30, Hosts: 200}
	before := []byte(header(1) + fill("identity web1 $web1\nidentity web2 $web2\ngroup @web web1 web2\n@web peer\n@web / rw\n"))
	text, err := Invite(before, i)
	if err != nil {
		t.Fatal(err)
	}
	f := mustParse(t, string(text))
	if got := f.Invitations(); len(got) != 1 || got[0] != i {
		t.Errorf("the text has %v, want %v:\n%s", got, i, text)
	}
	if len(f.Warnings) > 0 || len(Lint(f)) > len(Lint(mustParse(t, string(before)))) {
		t.Errorf("warnings: %v, %v", f.Warnings, Lint(f))
	}
	text, err = Retire(text, i.Key, day(10))
	if err != nil {
		t.Fatal(err)
	}
	if got := mustParse(t, string(text)).Invitations(); len(got) != 1 || !got[0].Until.Equal(day(10)) {
		t.Errorf("after it was retired, the text has %v", got)
	}
	if _, err := Retire(text, i.Key, day(11)); err == nil {
		t.Error("an invitation that has ended was made to last longer")
	}
}

func TestInvitationsThatAreNone(t *testing.T) {
	for _, rule := range []string{
		"/.sys/invite/@web/30d/200 read", "/.sys/invite/@web/30d write", "/.sys/invite/web/30d/200 write", "/.sys/invite/@web/30/200 write",
		"/.sys/invite/@web/0d/200 write", "/.sys/invite/@web/3651d/200 write", "/.sys/invite/@web/030d/200 write", "/.sys/invite/@web/30d/x write",
		"/.sys/invite/@web/30d/200/x write", "/.sys/invite/@web/30d/-1 write",
	} {
		if got := mustParse(t, header(1)+"identity i $i\nretired $i 2026-02-01T00:00:00Z\ngroup @web\ni "+rule+"\n").Invitations(); len(got) > 0 {
			t.Errorf("%s: %v", rule, got)
		}
	}
}
