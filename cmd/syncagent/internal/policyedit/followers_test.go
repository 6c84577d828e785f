package policyedit

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
)

func private(b byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{b}, ed25519.SeedSize))
}

func TestHostsThatCannotFollowAreNamed(t *testing.T) {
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
		{Name: "oldest", State: apiv1.HostState_HOST_STATE_OK}, {Name: "away", State: apiv1.HostState_HOST_STATE_AWAY, FollowsHandovers: true},
		{Name: "unseen", State: apiv1.HostState_HOST_STATE_AWAY}, {Name: "downgraded", State: apiv1.HostState_HOST_STATE_OK, FollowsHandovers: true},
	}, &signing.Network{Admins: admins})
	want := followers{done: []string{"done"}, pending: []string{"soon"}, silent: []string{"away"}, mayLag: true, unable: []string{
		"old: its release is too old", "fixed: its configuration has admins_fixed", "other: it trusts other keys, " + other.String(), "oldest: its release is too old",
		"unseen: it does not answer, and has not shown that its release can follow", "downgraded: its release is too old",
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

func TestFollowersAreTheMembersOfTheTextThatIsSigned(t *testing.T) {
	stays, expelled, invitation := record.KeyOf(private(1)), record.KeyOf(private(2)), record.KeyOf(private(3))
	file, err := acl.Parse(fmt.Appendf(nil, "syncagent-policy 1\nidentity stays %s\nidentity expelled %s\nidentity invite %s\n"+
		"retired %[3]s 2100-01-01T00:00:00Z\ngroup @all stays expelled\n@all peer\ninvite /.sys/invite/@all/20d/1 write\n", stays, expelled, invitation))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, h := range membersUnder(file, file.Identities[:2], []*apiv1.Host{
		{Name: "stays", PeerId: stays.String()}, {Name: "thief", PeerId: record.KeyOf(private(4)).String()},
		{Name: "guest", Invitations: []string{"invite"}}, {Name: "guest of the thief", Invitations: []string{"other"}},
	}) {
		got = append(got, h.GetName())
	}
	if want := []string{"stays", "guest", "expelled"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
