package crdtstore

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
)

// signedAs returns a policy with this serial and these handovers, in which a may write.
func (n *testNet) signedAs(key ed25519.PrivateKey, serial uint64, chain ...acl.Handover) []byte {
	text := fmt.Appendf(nil, "identity a %s\na peer\na / rw\n", record.KeyOf(testKey("a")))
	return acl.Sign(acl.WithHandovers(acl.SetHeader(text, n.id, serial), chain), n.id, key)
}

func (n *testNet) handOver(t *testing.T, from, to ed25519.PrivateKey) acl.Handover {
	t.Helper()
	h, err := acl.Pin(n.id, []record.PublicKey{record.KeyOf(from)}).HandOver([]record.PublicKey{record.KeyOf(to)}, time.Unix(1e9, 0), from)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestReplacedAdminStaysOut(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	next, thief := testKey("next"), testKey("thief")
	a := n.start("a", nil)
	a.apply(n.signedAs(n.admin, acl.MaxSerial))
	a.put("/p", "v")
	a.apply(n.signedAs(next, 2, n.handOver(t, n.admin, next)))
	for serial := range uint64(15) { // by a tool that drops the handover
		a.apply(n.signedAs(next, 3+serial))
	}
	for range 2 {
		if err := a.SetPolicy(t.Context(), n.signedAs(n.admin, 50)); !errors.Is(err, acl.ErrNoAdmin) {
			t.Errorf("a policy of the replaced key: %v", err)
		}
		if err := a.SetPolicy(t.Context(), n.signedAs(thief, 1, n.handOver(t, n.admin, thief))); !errors.Is(err, acl.ErrRival) || !a.alarmed("rival-handover") {
			t.Errorf("a rival handover: %v", err)
		}
		if a.Policy().Serial() != 17 || a.get("/p") != "v" {
			t.Errorf("serial %d is in force", a.Policy().Serial())
		}
		disk := a.disk
		a.stop()
		a = n.start("a", disk)
	}
}

func TestHandoverReportsTheRevocationsThatItVoids(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	next, host := testKey("next"), record.KeyOf(testKey("host"))
	signed := func(key ed25519.PrivateKey, serial uint64, line string, chain ...acl.Handover) []byte {
		text := fmt.Appendf(nil, "identity a %s\nidentity host %s\n* peer\n%s\n", record.KeyOf(testKey("a")), host, line)
		return acl.Sign(acl.WithHandovers(acl.SetHeader(text, n.id, serial), chain), n.id, key)
	}
	handover := n.handOver(t, n.admin, next)
	keep := "keep " + record.Version{HLC: 1}.String()
	for name, lines := range map[string][2]string{
		"a": {"revoke " + host.String(), "revoke " + host.String()},
		"b": {"retired " + host.String() + " 2020-01-01T00:00:00Z", "retired " + host.String() + " 2021-01-01T00:00:00Z"},
		"c": {"retired " + host.String() + " 2100-01-01T00:00:00Z", "retired " + host.String() + " 2101-01-01T00:00:00Z"},
		"d": {keep, keep},
	} {
		nd := n.start(name, nil)
		nd.apply(signed(n.admin, 2, lines[0]))
		nd.apply(signed(next, 2, "", handover))
		disk := nd.disk
		nd.stop()
		nd = n.start(name, disk)
		if !nd.alarmed("revocation-lost") {
			t.Errorf("no alarm for %q", lines[0])
		}
		nd.apply(signed(next, 3, lines[1], handover))
		if nd.alarmed("revocation-lost") {
			t.Errorf("the alarm stays after %q", lines[1])
		}
	}
}

// TestVoidTextLosesNoKeepThatItInherited: the text in force had that line too, until an admin removed it, as `acl revoke` does.
func TestVoidTextLosesNoKeepThatItInherited(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, second, third := n.start("a", nil), testKey("second"), testKey("third")
	sign := func(key ed25519.PrivateKey, parent *acl.Signed, branch, line string, chain ...acl.Handover) *acl.Signed {
		text := fmt.Appendf(nil, "identity a %s\n* peer\n%s\n", record.KeyOf(testKey("a")), line)
		text = acl.SetLineage(acl.SetHeader(text, n.id, parent.Serial+1), acl.NextLineage(parent, parent.Serial+1, branch, nil, nil))
		signed, err := acl.ParseSigned(acl.Sign(acl.WithHandovers(text, chain), n.id, key))
		if err != nil {
			t.Fatal(err)
		}
		a.apply(signed.Encode())
		return signed
	}
	keep, first := "keep "+record.Version{HLC: 1}.String(), n.handOver(t, n.admin, second)
	base := sign(n.admin, &acl.Signed{Serial: 1, File: &acl.File{}}, "here", keep)
	sign(n.admin, base, "there", keep)
	last := sign(second, base, "here", keep, first)
	for range 12 { // more than an agent keeps for their age
		last = sign(second, last, "here", "", first)
	}
	if a.alarmed("revocation-lost") {
		t.Error("an alarm after the line was removed")
	}
	next, err := a.Admins().HandOver([]record.PublicKey{record.KeyOf(third)}, time.Unix(2e9, 0), second)
	if err != nil {
		t.Fatal(err)
	}
	sign(third, last, "here", "", first, next)
	a.stop()
	if n.start("a", a.disk).alarmed("revocation-lost") {
		t.Error("an alarm after the next handover")
	}
}

func TestFixedAdminsFollowNoHandover(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	thief := testKey("thief")
	o := n.options("a")
	o.kv, o.chunks, o.AdminsFixed = newMemKV(), newMemChunks(), true
	a := n.run("a", o)
	if err := a.SetPolicy(t.Context(), n.signedAs(thief, 1, n.handOver(t, n.admin, thief))); !errors.Is(err, acl.ErrNoAdmin) {
		t.Errorf("the handover: %v", err)
	}
}

// TestG1_PinningOtherKeysLosesNothing: no policy counts until the new key has signed one. That withdraws no right.
func TestG1_PinningOtherKeysLosesNothing(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	signed := func(key ed25519.PrivateKey, serial uint64) []byte {
		text := fmt.Appendf(nil, "identity a %s\nidentity b %s\n* peer\n* / rw\n", record.KeyOf(testKey("a")), record.KeyOf(testKey("b")))
		return acl.Sign(acl.SetHeader(text, n.id, serial), n.id, key)
	}
	a, b, next := n.start("a", nil), n.start("b", nil), testKey("next")
	a.apply(signed(n.admin, 1))
	b.apply(signed(n.admin, 1))
	a.put("/a", "own")
	b.put("/b", "other")
	a.pull(b)
	a.stop()
	n.clock.advance(8 * 24 * time.Hour) // longer than void values are kept

	o := n.options("a")
	o.kv, o.chunks, o.Admins = a.disk, a.disk.chunks, []record.PublicKey{record.KeyOf(next)}
	a = n.run("a", o)
	a.settle()
	if got := a.tree(); got != "" {
		t.Errorf("without a policy it shows %q", got)
	}
	a.apply(signed(next, 2))
	if got := a.tree(); got != "/a=own /b=other " {
		t.Errorf("with the policy of the new key it shows %q", got)
	}
}
