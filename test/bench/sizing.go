package main

import (
	"fmt"
	"time"

	"syncagent/test/process"
)

// storeSizes are the numbers of values for which the page says what a host needs.
var storeSizes = []int{0, 100_000, 1_000_000}

// sizingStages measure what operators need to choose their hosts.
func sizingStages() []stage {
	const milli = 1000
	return []stage{
		{[]job{single("puts of 1, syncagent", 0.15, 1, apiRate(1, 1)), single("puts of 1, etcd", 0.15, 1, etcdRate(3, 1))}, inTurns},
		{[]job{single("puts of 64, syncagent", 0.2, 1, apiRate(64, 1)), single("puts of 64, etcd", 0.2, 1, etcdRate(3, 64))}, inTurns},
		{[]job{single("put to watch, syncagent", 0.15, milli, apiLatency), single("put to watch, etcd", 0.15, milli, etcdLatency(3))}, inTurns},
		{readJobs(), inTurns},
		{[]job{
			single("disk syncs", 1, 1, rawSync),
			single("put to 20 agents", 0.3, milli, propagate(20, 20)),
			single("first sync of 200 MB", 1, 1, catchUpValues(4<<10, 1000)),
			{"members by TCP", 3 * time.Minute, crowded},
			{"remote readers", 3 * time.Minute, remoteReaders},
		}, once},
		// The other two do their work while the stores are filled and settle, which nobody times, and then only wait.
		{[]job{
			{"stores", 6 * time.Minute, stores},
			{"past hosts", 4 * time.Minute, pastHosts},
			{"idle mirror", 4 * time.Minute, mirrorAtRest},
		}, together},
	}
}

// single makes a job of a figure. It does a share of the figure's work, and multiplies the value by a factor for the page's unit.
func single(name string, share, factor float64, measure func(string) (float64, string, error)) job {
	return job{name, time.Minute, func(dir string, _ sizes, r results) error {
		*scale *= share // the job has this process to itself
		value, _, err := measure(dir)
		if err == nil {
			r[name] = value * factor
		}
		return err
	}}
}

// settle waits until an agent has given back the memory that its last work needed.
func settle() { time.Sleep(time.Duration(25 * min(*scale, 1) * float64(time.Second))) }

// stores measures hosts that have imported storeSizes values, and a new host for each that fetches them.
func stores(_ string, _ sizes, r results) error {
	var pairs [][]*process.Host
	for _, values := range storeSizes {
		hosts := processes(2)
		hosts[1].Kill()
		if values > 0 {
			check(importKeys(hosts[0], scaled(values)))
		}
		pairs = append(pairs, hosts)
	}
	settle()
	for i, values := range storeSizes {
		old, late := pairs[i][0], pairs[i][1]
		r[fmt.Sprint("memory ", values)] = memoryOf(old, "VmRSS")
		disk, err := diskUse(old.Data())
		check(err)
		r[fmt.Sprint("disk ", values)] = megabytes(disk)

		began := time.Now()
		late.Start()
		check(process.Await(patience, 50*time.Millisecond, func() error { return process.Equal(late, old) }))
		r[fmt.Sprint("sync ", values)] = time.Since(began).Seconds()
		r[fmt.Sprint("sync memory ", values)] = memoryOf(late, "VmHWM")
		late.Kill()

		old.Kill()
		began = time.Now()
		old.Start()
		r[fmt.Sprint("start ", values)] = time.Since(began).Seconds()
		old.Kill()
	}
	return nil
}
