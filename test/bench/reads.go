package main

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// readFigures are of reading what is there, with client and agent on the same CPUs.
func readFigures() []figure {
	fs := []figure{
		{name: "read in process, 10k keys, 2 readers", goal: "200k", unit: "/s", measure: readStore(10_000)},
		{name: "read in process, 100k keys, 2 readers", unit: "/s", measure: readStore(100_000)},
	}
	for _, w := range readWays {
		fs = append(fs, w.figure())
	}
	return fs
}

func readTime() time.Duration { return time.Duration(2 * *scale * float64(time.Second)) }

// countFor has workers call do at least once and for a while, and returns how often that was a second.
func countFor(workers int, do func(i int) error) (float64, error) {
	var group errgroup.Group
	var done atomic.Int64
	began := time.Now()
	for w := range workers {
		group.Go(func() error {
			for i := w; i == w || time.Since(began) < readTime(); i += workers {
				if err := do(i); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	return float64(done.Load()) / time.Since(began).Seconds(), err
}

// spread goes through keys in no order.
func spread(i, keys int) int { return i * 7919 % keys }

func readStore(keys int) func(string) (float64, string, error) {
	return func(dir string) (rate float64, note string, err error) {
		f := newFleet(dir, 1)
		n := f.nodes[0]
		if err := n.open(); err != nil {
			return 0, "", err
		}
		if err := n.fill("/put", keys, 100, 4); err != nil {
			return 0, "", err
		}
		err = profiled(func() error {
			rate, err = countFor(2, func(i int) error { return n.read(spread(i, keys)) })
			return err
		})
		perSecond := rate * readTime().Seconds() / used.Seconds()
		return rate, fmt.Sprintf("100 bytes, each a snapshot of its own; %.0f for a second of CPU time", perSecond), errors.Join(err, f.stop())
	}
}

// read reads one of the values that fill made.
func (n *node) read(k int) error {
	snap, err := n.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	_, err = snap.Get(fmt.Sprintf("/put/%d/%d", k%100, k), true)
	return err
}
