package alarm

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/p2p"
)

// moment is what Replication finds at one look.
type moment struct {
	unmet   bool
	peers   []p2p.PeerStatus
	missing int
	arrived bool
	alarm   string // that is raised already
}

func TestReplication(t *testing.T) {
	away := p2p.PeerStatus{Member: true}
	equal := p2p.PeerStatus{Member: true, Connected: true, Equal: true}
	differs := p2p.PeerStatus{Member: true, Connected: true}
	ahead := p2p.PeerStatus{Member: true, Connected: true, Lag: 7, LastSync: time.Unix(1, 0)}
	with := func(peers ...p2p.PeerStatus) moment { return moment{peers: peers} }
	crawling := func(key byte, futile int) p2p.PeerStatus {
		p := ahead
		p.Peer[0] = key
		p.LastArriving = time.Now()
		p.FutileSyncs = futile
		return p
	}
	for name, c := range map[string]struct {
		at    func(second int) moment
		code  string // empty: no alarm in ten minutes
		after int    // seconds
	}{
		"the only member":      {at: func(int) moment { return with() }},
		"in step":              {at: func(int) moment { return with(equal, away) }},
		"a peer is behind":     {at: func(int) moment { return with(equal, differs) }},
		"never found a member": {func(int) moment { return with(away) }, alarmcode.Isolated, 300},
		"began alone":          {func(int) moment { return moment{unmet: true} }, alarmcode.Isolated, 300},
		"only a stranger":      {func(int) moment { return with(away, p2p.PeerStatus{Connected: true}) }, alarmcode.Isolated, 300},
		"blocks do not come":   {func(int) moment { return with(equal, ahead) }, alarmcode.SyncStalled, 30},
		"a value does not come": {func(int) moment {
			synced := equal
			synced.LastSync = time.Now()
			return moment{peers: []p2p.PeerStatus{synced}, missing: 1}
		}, alarmcode.SyncStalled, 30},
		"large packets vanish, so connections come and go": {func(second int) moment {
			p := ahead
			switch second % 12 {
			case 0:
				p.LastArriving = time.Now()
			case 8, 10:
				p = away
			}
			return with(p)
		}, alarmcode.SyncStalled, 30},
		"connections that end before a sync": {func(second int) moment {
			if second%60 == 0 {
				return with(differs)
			}
			return with(away)
		}, alarmcode.Isolated, 300},
		"a frame crawls": {at: func(int) moment {
			p := ahead
			p.LastArriving = time.Now()
			return moment{peers: []p2p.PeerStatus{p}, missing: 1}
		}},
		"syncs keep ending while bytes arrive": {func(second int) moment {
			if second%40 >= 20 {
				return with(away)
			}
			return with(crawling(0, second/40))
		}, alarmcode.SyncStalled, 120},
		"a frame crawls after two breaks": {at: func(int) moment { return with(crawling(0, 2)) }},
		"another peer takes over":         {at: func(int) moment { return with(crawling(0, 5), crawling(1, 0)) }},
		"a long catch-up": {at: func(second int) moment {
			return moment{peers: []p2p.PeerStatus{ahead}, missing: second, arrived: second%20 == 0}
		}},
		"steady writes": {at: func(second int) moment {
			p := ahead
			p.LastSync = time.Now().Add(-time.Duration(second%12) * time.Second)
			return moment{peers: []p2p.PeerStatus{p}, missing: 1 + second%4}
		}},
		"paused":    {func(int) moment { return moment{peers: []p2p.PeerStatus{away}, missing: 1, alarm: "paused"} }, "paused", 0},
		"disk full": {func(int) moment { return moment{peers: []p2p.PeerStatus{ahead}, alarm: "disk-full"} }, "disk-full", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var now moment
				g := Replication{
					Peers: func() []p2p.PeerStatus { return now.peers }, Missing: func() int { return now.missing }, Alarms: New(slog.New(slog.DiscardHandler)),
					Unmet: func() bool { return now.unmet },
				}
				for second := 0; second < 600; second += 2 {
					now = c.at(second)
					g.Alarms.Set(now.alarm, now.alarm)
					if now.arrived {
						g.Arrived()
					}
					g.Look(time.Now())
					list, due := g.Alarms.List(), c.code != "" && second >= c.after
					if due != (len(list) > 0) || due && (len(list) > 1 || list[0].Code != c.code) {
						t.Fatalf("after %d s: %+v", second, list)
					}
					time.Sleep(2 * time.Second)
				}
				g.Alarms.Clear(now.alarm, "")
				now = with(equal)
				g.Look(time.Now())
				if list := g.Alarms.List(); len(list) > 0 {
					t.Errorf("healed: %+v", list)
				}
			})
		})
	}
}
