package addrbook

import (
	"bytes"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peer/pb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// followsField is a protobuf field that libp2p does not know. Earlier releases ignore it, and pass it on with the signed bytes.
var followsField = protowire.AppendVarint(protowire.AppendTag(nil, 7424, protowire.VarintType), 1)

// payload is what a host signs: its addresses, and that its release follows handovers. An admin must know that of hosts that are away,
// and records are what members keep and pass on about those.
type payload struct {
	peer.PeerRecord
	followsHandovers bool
}

// MarshalRecord implements the Record of libp2p.
func (p *payload) MarshalRecord() ([]byte, error) {
	b, err := p.PeerRecord.MarshalRecord()
	if err != nil || !p.followsHandovers {
		return b, err
	}
	return append(b, followsField...), nil
}

// UnmarshalRecord implements the Record of libp2p.
func (p *payload) UnmarshalRecord(b []byte) error {
	var known pb.PeerRecord
	if err := proto.Unmarshal(b, &known); err != nil {
		return err
	}
	p.followsHandovers = bytes.HasPrefix(known.ProtoReflect().GetUnknown(), followsField) // later fields go behind it
	return p.PeerRecord.UnmarshalRecord(b)
}
