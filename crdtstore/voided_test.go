package crdtstore

import (
	"maps"
	"testing"
	"time"

	"syncagent/acl"
)

func TestVoidedVersionsSayHowTheyCanBeKept(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 3)
	names := []string{"a"}
	a := n.start("a", nil)
	a.apply(n.policy(names, "a peer", "a / rw"))
	write := func(ops ...Op) VoidedVersion {
		v, err := a.Write(t.Context(), ops)
		if err != nil {
			t.Fatal(err)
		}
		return VoidedVersion{Version: v, WriteCounts: true}
	}
	now, _ := a.clock.Now()
	heartbeat := Op{Path: "/conf/alive", Expires: now.Add(time.Hour)}
	partial := write(Op{Path: "/conf/x"}, Op{Path: "/forbidden"})
	deletion := write(Op{Path: "/conf/x", Delete: true})
	renewed := write(heartbeat)
	renewal := write(heartbeat)
	want := map[VoidedVersion]bool{
		{Version: partial.Version, Superseded: true, HiddenBy: deletion.Version}:                                  true,
		{Version: renewed.Version, Superseded: true, HiddenBy: renewal.Version, Renewed: true, WriteCounts: true}: true,

		deletion: true,
		renewal:  true,
	}
	a.apply(n.policy(names, "a peer", "a /conf rw"))

	next, err := acl.ParseSigned(n.policy(names, "a peer", "a /conf read"))
	if err != nil {
		t.Fatal(err)
	}
	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	got := map[VoidedVersion]bool{}
	err = snap.VoidedVersions(t.Context(), acl.CompileFile(n.id, next.File), func(v VoidedVersion) error {
		got[v] = true
		return nil
	})
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v\nwant %v", got, err, want)
	}
}
