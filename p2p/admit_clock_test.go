package p2p

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"

	"syncagent/internal/firstsync"
	"syncagent/internal/record"
)

// slowClockReplica finds every admission dated two days ahead.
type slowClockReplica struct{ Replica }

func (slowClockReplica) Admit(context.Context, record.PublicKey, []byte) error {
	return firstsync.ClockError{Ahead: 48 * time.Hour}
}

type proofConn struct {
	sec.SecureConn
	from  peer.ID
	proof *bytes.Reader
}

func (c proofConn) RemotePeer() peer.ID        { return c.from }
func (c proofConn) Read(b []byte) (int, error) { return c.proof.Read(b) }

func TestProofFromTheFutureMeansThatThisClockIsBehind(t *testing.T) {
	keys, policy := testMembers(t, 1)
	others, _ := testMembers(t, 2)
	h := handshaker{replica: slowClockReplica{newFake(keys[0], policy)}}
	err := h.readProof(t.Context(), proofConn{from: record.KeyOf(others[1]).PeerID(), proof: bytes.NewReader(sized([]byte("block")))})
	if err == nil || !strings.Contains(err.Error(), "this host's clock is 48h0m0s behind") {
		t.Error(err)
	}
}
