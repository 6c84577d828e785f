// Package parallel runs calls that mostly wait, such as questions to hosts and lookups on mounts that may hang.
package parallel

import "golang.org/x/sync/errgroup"

// Limit is how many calls run at once. Each may take a thread or a connection.
const Limit = 32

// Each calls do with each number below n, and returns when all calls have.
func Each(n int, do func(i int)) {
	var all errgroup.Group
	all.SetLimit(Limit)
	for i := range n {
		all.Go(func() error { do(i); return nil })
	}
	_ = all.Wait() // none fails
}
