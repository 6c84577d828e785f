package main

import (
	"fmt"
	"time"

	"syncagent/test/process"
)

// storeSizes are the numbers of values for which the page says what a host needs.
var storeSizes = []int{0, 100_000, 1_000_000}

// sizingJobs measure what operators need to choose their hosts.
func sizingJobs() []job {
	const milli = 1000
	jobs := []job{
		single("disk syncs", 1, 1, rawSync),
		single("puts of 1, syncagent", 0.3, 1, apiRate(1, 1)),
		single("puts of 1, etcd", 0.3, 1, etcdRate(3, 1)),
		single("puts of 64, syncagent", 0.5, 1, apiRate(64, 1)),
		single("puts of 64, etcd", 0.5, 1, etcdRate(3, 64)),
		single("put to watch, syncagent", 0.5, milli, apiLatency),
		single("put to watch, etcd", 0.5, milli, etcdLatency(3)),
		single("reads", 1, 1, readAPI(rawGet)),
		single("put to 20 agents", 0.5, milli, propagate(20, 20)),
		single("first sync of 200 MB", 1, 1, catchUpValues(4<<10, 1000)),
		{"members by TCP", 3 * time.Minute, crowded},
		{"past hosts", 2 * time.Minute, pastHosts},
		{"remote readers", 2 * time.Minute, remoteReaders},
	}
	for _, values := range storeSizes {
		jobs = append(jobs, job{fmt.Sprint("store of ", values), 4 * time.Minute, storeOf(values)})
	}
	return jobs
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

// storeOf measures a host that has imported so many values, and a new host that fetches them.
func storeOf(values int) func(string, sizes, results) error {
	return func(_ string, _ sizes, r results) error {
		hosts := processes(2)
		old, late := hosts[0], hosts[1]
		late.Kill()
		if values > 0 {
			check(importKeys(old, scaled(values)))
		}
		settle()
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
		return nil
	}
}
