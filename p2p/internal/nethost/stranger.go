package nethost

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	"golang.org/x/time/rate"
)

// The handshake of strangers, and its limits.
const (
	ProtoStranger     = "/syncagent/waits/1"
	StrangerTimeout   = 10 * time.Second // for the member's part; the stranger has DialTimeout, for two more round trips
	strangersInFlight = 16
	strangersAtOnce   = 100
	strangersEvery    = 20 * time.Millisecond // after that
)

// MeetStranger runs the exchange with a host that is no member and has proved its key. The connection ends when it returns.
type MeetStranger func(context.Context, sec.SecureConn) error

// handshake is the listening side of ProtoStranger. To libp2p it is a security protocol that always fails, so a stranger never gets
// a connection with streams.
type handshake struct {
	*noise.Transport
	rate     *rate.Limiter
	work     chan struct{}
	exchange MeetStranger
}

func newHandshake(key crypto.PrivKey, exchange MeetStranger) (*handshake, error) {
	t, err := noise.New(ProtoStranger, key, nil)
	return &handshake{t, rate.NewLimiter(rate.Every(strangersEvery), strangersAtOnce), make(chan struct{}, strangersInFlight), exchange}, err
}

var errHandshakeDone = errors.New("all was said, which ends the connection")

// SecureInbound always returns an error.
func (h *handshake) SecureInbound(ctx context.Context, c net.Conn, _ peer.ID) (sec.SecureConn, error) {
	if !h.rate.Allow() {
		return nil, errors.New("too many strangers")
	}
	select {
	case h.work <- struct{}{}:
		defer func() { <-h.work }()
	default:
		return nil, errors.New("too many strangers at once")
	}
	ctx, cancel := context.WithTimeout(ctx, StrangerTimeout)
	defer cancel()
	s, err := h.Transport.SecureInbound(ctx, c, "")
	if err == nil {
		err = endWith(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	return nil, errors.Join(errHandshakeDone, h.exchange(ctx, s))
}

// SecureOutbound returns an error: members are not dialled by this protocol.
func (h *handshake) SecureOutbound(context.Context, net.Conn, peer.ID) (sec.SecureConn, error) {
	return nil, errors.New("the peer secures no connections")
}
