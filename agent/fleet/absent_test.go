package fleet

import (
	"bytes"
	"crypto/ed25519"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

func TestLastHeardIsTheLatestOfAllHosts(t *testing.T) {
	key := func(seed byte) record.PublicKey {
		return record.KeyOf(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize)))
	}
	lost := &apiv1.Host{PeerId: key(1).String(), State: apiv1.HostState_HOST_STATE_AWAY}
	unknown := &apiv1.Host{PeerId: key(2).String(), State: apiv1.HostState_HOST_STATE_AWAY}
	hosts := []*apiv1.Host{lost, unknown}
	for _, age := range []uint32{3600, 60, 600} {
		hosts = append(hosts, &apiv1.Host{Report: &apiv1.HostReport{LostS: map[uint64]uint32{keyStart(key(1)): age}}})
	}
	now := time.Now()
	noteLastHeard(hosts, func(*apiv1.Host) time.Time { return now })
	if now.Sub(lost.GetLastHeard().AsTime()) != time.Minute || unknown.GetLastHeard() != nil {
		t.Errorf("%v, %v", lost, unknown)
	}
}
