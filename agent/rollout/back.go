package rollout

import (
	"cmp"
	"context"
	"slices"
	"time"

	"syncagent/internal/sys/pause"
)

// staleFault is how long a host may still report that it has refused a change that is gone. A service reports to its agent every second.
const staleFault = 3 * time.Second

// AwaitWayBack waits a moment for the hosts of a rollout that was taken back. Then it warns of each host whose application may still run
// the change: its command waits for a restart lock or for its check, or something holds up its old files, as the check of a template can.
func (d *Steps) AwaitWayBack(ctx context.Context, s *Status) {
	d.waitShown(ctx, s)
	hosts, _, _ := d.hosts(ctx, s, s.Prefix) // the rollout has ended either way
	faulty := func(h Host) bool { return h.Known && h.Why != "" && h.waiting == "" && slices.Contains(s.Hosts, h.ID) }
	for end := time.Now().Add(staleFault); slices.ContainsFunc(hosts, faulty) && time.Now().Before(end) && pause.For(ctx, askEvery/4); {
		later, _, err := d.hosts(ctx, s, s.Prefix)
		if err != nil {
			break
		}
		hosts = later
	}
	for _, h := range hosts {
		why := cmp.Or(h.waiting, h.Why)
		if h.Known && why != "" && slices.Contains(s.Hosts, h.ID) {
			d.warnOnce(h.Name + " has not loaded its files yet: " + why)
		}
	}
}
