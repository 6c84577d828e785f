package p2p

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/internal/sys/logburst"
	"syncagent/p2p/internal/nethost"
)

// peerEvents logs what happens to connections. In a join or a cut, that is the same for many peers.
type peerEvents struct {
	*logburst.Log
	replica Replica
}

func (e peerEvents) info(message string, p peer.ID, details ...slog.Attr) {
	e.Event(slog.LevelInfo, message, nameOf(e.replica, p), append([]slog.Attr{slog.String("peer", p.String())}, details...)...)
}

const notReachable = "peer not reachable, trying on"

func (e peerEvents) connected(p peer.ID) {
	e.Withdraw(slog.LevelWarn, notReachable, nameOf(e.replica, p))
	e.info("peer connected", p, slog.Bool("member", true))
}

// unreachable is dial.Options.Unreachable.
func (e peerEvents) unreachable(p peer.ID, addr string, err error) {
	name := addr
	if p != "" {
		name = nameOf(e.replica, p)
	}
	e.Event(slog.LevelWarn, notReachable, name, slog.String("addr", addr), slog.String("err", cmp.Or(nethost.Cause(err), "no answer in time")))
}

// nameOf returns the name that the policy has for a peer, or else its ID.
func nameOf(r Replica, p peer.ID) string {
	if k, err := record.PublicKeyOf(p); err == nil {
		if alias := r.Rights().Alias(k); alias != "" {
			return alias
		}
	}
	return p.String()
}

// namingHandler adds the name to each line that has a peer.ID under the key "peer".
type namingHandler struct {
	slog.Handler
	replica Replica
}

func (h namingHandler) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		p, isPeer := a.Value.Any().(peer.ID)
		if !isPeer || a.Key != "peer" {
			continue
		}
		if name := nameOf(h.replica, p); name != p.String() {
			r = r.Clone()
			r.AddAttrs(slog.String("name", name))
		}
		break
	}
	return h.Handler.Handle(ctx, r)
}
