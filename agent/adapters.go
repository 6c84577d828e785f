package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/index"
	"syncagent/agent/registration"
	"syncagent/agent/server"
	"syncagent/agent/server/access"
	"syncagent/agent/server/listen"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/text/shell"
	"syncagent/p2p"
)

// ownNetwork is a p2p.Node as package fleet needs it.
type ownNetwork struct{ *p2p.Node }

func (n ownNetwork) Peers() []*apiv1.Peer { return peerMessages(n.Node.Peers()) }

func (n ownNetwork) connected() []*apiv1.Peer { return peerMessages(n.ConnectedPeers()) }

// clocks returns how far the clocks of the connected peers are from ours.
func (n ownNetwork) clocks() (peers []registration.Peer) {
	for _, p := range n.ConnectedPeers() {
		if p.Incarnation != 0 { // it has said hello, and so the time
			peers = append(peers, registration.Peer{Key: p.Peer, Name: cmp.Or(p.Alias, p.Peer.String()), Skew: p.Skew})
		}
	}
	return peers
}

// forReplication returns the peers for alarm.Replication. That needs the absent ones only to say why this host is isolated.
func (n ownNetwork) forReplication() []p2p.PeerStatus {
	connected := n.ConnectedPeers()
	works := func(p p2p.PeerStatus) bool { return p.Member && (p.Equal || !p.LastSync.IsZero()) }
	if slices.ContainsFunc(connected, works) {
		return connected
	}
	return n.Node.Peers()
}

func peerMessages(list []p2p.PeerStatus) []*apiv1.Peer {
	peers := make([]*apiv1.Peer, len(list))
	for i, p := range list {
		peers[i] = &apiv1.Peer{
			PeerId:       p.Peer.String(),
			Alias:        p.Alias,
			Name:         p.Name,
			Version:      p.Version,
			Connected:    p.Connected,
			Addr:         p.Addr,
			LagBlocks:    int64(p.Lag),
			Equal:        p.Equal,
			PolicySerial: p.Serial,
			Error:        p.DialError,

			FollowsHandovers: p.FollowsHandovers,
		}
		if !p.LastSync.IsZero() {
			peers[i].LastSyncS = new(time.Since(p.LastSync).Seconds())
		}
		if p.RTT > 0 {
			peers[i].RttMs = new(milliseconds(p.RTT))
		}
		if p.Connected && p.Incarnation != 0 { // it has said hello, and so the time
			peers[i].ClockSkewMs = new(milliseconds(p.Skew))
		}
	}
	return peers
}

func (n ownNetwork) Waiting() (hosts []*apiv1.WaitingHost) {
	for _, w := range n.Node.Waiting() {
		hosts = append(hosts, &apiv1.WaitingHost{PeerId: w.Key.String(), Name: w.Name, Addr: w.Addr, Since: timestamppb.New(w.Since)})
	}
	return hosts
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// openError returns the error of a start that failed, with a code and a hint.
func openError(err error, c *config.Config) error {
	e := &api.Error{Code: api.CodeInternal, Message: err.Error(), Err: err}
	switch {
	case errors.Is(err, crdtstore.ErrLocked):
		e.Code, e.Hint = api.CodeInUse, "another agent runs with data_dir "+c.DataDir+"; stop it, or choose another data_dir"
	case errors.Is(err, p2p.ErrPortInUse):
		e.Code, e.Hint = api.CodeInUse, "stop what listens there, or change listen"
	case errors.Is(err, crdtstore.ErrNetwork):
		e.Code, e.Hint = api.CodeInternal, "network and data_dir of the configuration do not belong together: name another data_dir"
	case errors.Is(err, crdtstore.ErrDiskFull):
		e.Code, e.Hint = api.CodeDiskFull, api.CodeDiskFull.Hint()
	case errors.Is(err, crdtstore.ErrCorrupt):
		e.Code, e.Hint = api.CodeCorrupt, "check the disk of "+c.DataDir+" and start again: the agent rebuilds its store. Keep all files there: they may hold the only copy of a value"
	case strings.Contains(e.Message, unix.EACCES.Error()) && strings.Contains(e.Message, c.DataDir): // badger only quotes the system's error
		e.Hint = fmt.Sprintf("an agent ran there as another user: give the files to this one (chown -R %d:%d %s)", os.Getuid(), os.Getgid(), shell.Quote(c.DataDir))
	default:
		return fmt.Errorf("start agent: %w", err)
	}
	return e
}

// credential returns the value that services of this host get as a credential, if the caller may read it. Nobody can ask before the
// server runs.
func (r *running) credential(caller *access.Caller, name string) (io.ReadCloser, int64, error) {
	return r.server.Value(access.WithCaller(context.Background(), caller), "/credentials/"+name)
}

// listenConfig returns where the API listens and who may call it.
func listenConfig(c *config.Config) listen.Config {
	out := listen.Config{
		Socket:    listen.Socket{Path: c.API.Socket, Mode: c.API.Mode(), Group: c.API.SocketGroup},
		TLS:       listen.TLS(c.API.TLS),
		TokenFile: c.API.TokenFile,
	}
	for _, r := range c.LocalRules {
		out.LocalRules = append(out.LocalRules, access.LocalRule(r))
	}
	return out
}

// serverSettings returns the settings that a running server takes.
func serverSettings(c *config.Config) server.Settings {
	return server.Settings{Requests: c.Limits.Requests, Watches: c.Limits.Watches, LogRequests: c.Log.Requests, LogPaths: c.Log.Paths}
}

// indexConfigs returns the indexes of the configuration.
func indexConfigs(c *config.Config) []index.Config {
	list := make([]index.Config, len(c.Indexes))
	for i, x := range c.Indexes {
		list[i] = index.Config(x)
	}
	return list
}

// setRegistrationAlarms replaces the alarms about registrations.
func (a *Agent) setRegistrationAlarms(now []registration.Alarm) {
	var all []alarm.Alarm
	for _, r := range now {
		all = append(all, alarm.Alarm{Subject: r.Path, Name: alarm.NameOf(r.Title), Position: r.Position, Cause: r.Cause, Message: r.Message})
	}
	a.alarms.ReplaceAll(alarmcode.RegistrationFailing, all)
}
