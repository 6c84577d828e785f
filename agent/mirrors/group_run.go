package mirrors

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
)

// runner runs the mirrors of one group after the other. A mirror that is in both runs on, and so does its command. One goroutine uses it.
type runner struct {
	all     *errgroup.Group
	prepare preparer
	disk    *paths
	running map[*Mirror]run
}

// run is a mirror that has been started.
type run struct {
	stop  context.CancelFunc
	ended chan struct{}
}

// stopOthers ends the mirrors that a group does not have, and waits for them.
func (r *runner) stopOthers(g *group) {
	var leaving []run
	for one, its := range r.running {
		if !slices.Contains(g.list, one) {
			its.stop()
			leaving = append(leaving, its)
			delete(r.running, one)
		}
	}
	for _, its := range leaving {
		<-its.ended
	}
}

// start starts the mirrors of a group that do not run yet.
func (r *runner) start(ctx context.Context, g *group) {
	starting := slices.DeleteFunc(slices.Clone(g.list), func(one *Mirror) bool {
		_, started := r.running[one]
		return started || !one.runs()
	})
	for _, one := range starting { // before the first one starts: no command may run before the files of all are in place
		one.triggers.Changing(ctx)
	}
	for _, one := range starting {
		own, stop := context.WithCancel(ctx)
		ended := make(chan struct{})
		one.prepare, r.running[one] = r.prepare, run{stop, ended}
		var toGates carrier
		if gate := g.gates[one]; gate != nil {
			toGates = &directCarrier{gate: gate}
		}
		r.all.Go(func() error {
			defer close(ended)
			defer one.triggers.Ignore() // also if it hangs, and is left behind
			return one.runInAgent(own, r.disk, toGates)
		})
	}
}

// runInAgent keeps the files and takes part in the waves until ctx ends. For a mirror without waves, toGates is nil.
func (one *Mirror) runInAgent(ctx context.Context, disk *paths, toGates carrier) error {
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return one.runUnlessHung(ctx, disk) })
	both.Go(func() error { one.runLock(ctx); return nil })
	if toGates != nil {
		both.Go(func() error { one.drive(ctx, toGates); return nil })
	}
	return both.Wait()
}
