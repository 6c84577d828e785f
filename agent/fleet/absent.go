package fleet

import (
	"encoding/binary"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

func keyStart(k record.PublicKey) uint64 { return binary.BigEndian.Uint64(k[:]) }

// lost returns HostReport.LostS. It has ages, because the clocks of hosts differ.
func (o Responder) lost() map[uint64]uint32 {
	ages := map[uint64]uint32{}
	for k, at := range o.Peers.LastHeard() {
		ages[keyStart(k)] = uint32(time.Since(at) / time.Second)
	}
	return ages
}

// noteLastHeard gives each host that is away the latest time at which one of the others has heard it. This host alone would not know: it
// may have restarted since, or never have been connected to it.
func noteLastHeard(hosts []*apiv1.Host, asked func(*apiv1.Host) time.Time) {
	for _, h := range hosts {
		key, err := record.ParsePublicKey(h.GetPeerId())
		if err != nil || h.GetState() != apiv1.HostState_HOST_STATE_AWAY {
			continue
		}
		for _, witness := range hosts {
			age, known := witness.GetReport().GetLostS()[keyStart(key)]
			at := asked(witness).Add(-time.Duration(age) * time.Second)
			if known && at.After(h.GetLastHeard().AsTime()) {
				h.LastHeard = timestamppb.New(at)
			}
		}
	}
}
