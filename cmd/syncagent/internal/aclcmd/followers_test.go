package aclcmd

import (
	"bytes"
	"crypto/ed25519"
	"reflect"
	"testing"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/crdtstore/record"
)

func TestHostsThatCannotFollowAreNamed(t *testing.T) {
	private := func(b byte) ed25519.PrivateKey {
		return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{b}, ed25519.SeedSize))
	}
	old, next, other := record.KeyOf(private(1)), record.KeyOf(private(2)), record.KeyOf(private(3))
	admins := acl.Pin(record.NetworkID{}, []record.PublicKey{old})
	h, err := admins.HandOver([]record.PublicKey{next}, time.Now(), private(1))
	if err != nil {
		t.Fatal(err)
	}
	admins, _ = admins.Follow([]acl.Handover{h})
	host := func(name string, fixed bool, trusts ...record.PublicKey) *apiv1.Host {
		return &apiv1.Host{Name: name, State: apiv1.HostState_HOST_STATE_OK, Report: &apiv1.HostReport{Admins: acl.PeerIDs(trusts), AdminsFixed: fixed}}
	}
	got := sortFollowers([]*apiv1.Host{
		host("done", true, next), host("soon", false, old), host("old", false), host("fixed", true, old), host("other", false, other),
		{Name: "oldest", State: apiv1.HostState_HOST_STATE_OK}, {Name: "away", State: apiv1.HostState_HOST_STATE_AWAY},
	}, &hostcmd.Network{Admins: admins})
	want := followers{done: []string{"done"}, pending: []string{"soon"}, silent: []string{"away"}, unable: []string{
		"old: its release is too old", "fixed: its configuration has admins_fixed", "other: it trusts other keys, " + other.String(), "oldest: its release is too old",
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
