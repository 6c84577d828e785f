package acl

import (
	"strings"
	"testing"
	"time"
)

var rotatedAt = time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)

// rotated gives the name ci to the key of another name.
func rotated(t *testing.T, text, to string) string {
	t.Helper()
	return edited(t, func(b []byte) ([]byte, error) { return Replace(b, Identity{Alias: "ci", Key: key(to)}, rotatedAt) }, text)
}

func TestReplacedKeyKeepsExactlyItsPast(t *testing.T) {
	text := rotated(t, "identity ci $old\ngroup @in ci\ngroup @out\nci /own rw\nci /read read\nci-old1 /forgotten write\n"+
		"@in /in/{self} rw\n@out /out/{self} rw\n* /all/{self} write\nci /.sys/invite/@in/30d/1 write\n", "web1")
	p := CompileFile(testNetwork, mustParse(t, text))
	for path, want := range map[string]bool{"/own": true, "/in/ci": true, "/all/ci": true, "/read": false, "/out/ci": false, "/forgotten": false} {
		tags := testNetwork.Tags(path)
		if got := p.Allowed(key("old"), tags, version(rotatedAt.UnixMilli(), "w", 0)); got != want {
			t.Errorf("%s: an earlier write counts: %v", path, got)
		}
		if p.Allowed(key("old"), tags, version(rotatedAt.UnixMilli()+1, "w", 0)) || p.MayWrite(key("old"), tags) || p.MayRead(key("old"), tags) {
			t.Errorf("%s: the old key still has a right", path)
		}
	}
	if len(p.File().Invitations()) > 0 {
		t.Error("the old key has become an invitation")
	}
}

func TestPastRulesFollowTheKey(t *testing.T) {
	const first = "identity ci $old\nci /a rw\n"
	now := mustParse(t, rotated(t, rotated(t, first+"ci /later rw\n", "web1"), "web2"))
	inherit := func(b []byte) ([]byte, error) {
		text, _, err := Inherit(b, now)
		return text, err
	}
	reverted := edited(t, inherit, first)
	if again := edited(t, inherit, reverted); again != reverted {
		t.Errorf("a second time:\n%s", again)
	}
	later := testNetwork.Tags("/later")
	for _, text := range []string{reverted, rotated(t, reverted, "web3")} {
		p := CompileFile(testNetwork, mustParse(t, text))
		for _, name := range []string{"old", "web1"} {
			if !p.Allowed(key(name), later, version(1000, "w", 0)) {
				t.Errorf("a write of %s is void by\n%s", name, text)
			}
		}
		if p.MayWrite(key("web3"), later) {
			t.Errorf("the next key gets a right that the revert has taken:\n%s", text)
		}
	}
	revoked := edited(t, func(b []byte) ([]byte, error) { return Revoke(b, key("old"), nil) }, reverted)
	if strings.Contains(revoked, "ci /later") || !strings.Contains(revoked, "ci /a rw") || !strings.Contains(revoked, "ci-old2 /later") {
		t.Errorf("a revocation must remove the past rules of its key, and no others:\n%s", revoked)
	}
}
