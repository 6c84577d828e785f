package mirrorset

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
)

// runner runs the mirrors of one group after the other. A mirror that is in both runs on, and so does its command. One goroutine uses it.
type runner struct {
	all     *errgroup.Group
	running map[*local]run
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
	starting := slices.DeleteFunc(slices.Clone(g.list), func(one *local) bool {
		_, started := r.running[one]
		return started || !one.Runs()
	})
	for _, one := range starting { // before the first one starts: no command may run before the files of all are in place
		one.HoldCommands(ctx)
	}
	for _, one := range starting {
		own, stop := context.WithCancel(ctx)
		ended := make(chan struct{})
		r.running[one] = run{stop, ended}
		r.all.Go(func() error {
			defer close(ended)
			return one.Run(own, one.gate.Carrier())
		})
	}
}
