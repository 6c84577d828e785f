package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

// The table of costs counts bytes and processor time, which do not depend on how long anybody waits.

const renewalRate = 50 // a second

// backendCounts are the sizes of the template whose values are renewed.
var backendCounts = []int{500, 5000}

func costStages() []stage {
	jobs := []job{
		{"idle, syncagent", 2 * time.Minute, agentsAtRest},
		{"bytes of a put, syncagent", 2 * time.Minute, agentsPutBytes},
		{"bytes of a put, etcd", 2 * time.Minute, etcdPutBytes},
	}
	for _, p := range peers {
		hasOwnServers := p.name != noStore && p.name != consulTemplate
		if hasOwnServers {
			jobs = append(jobs, job{"idle, " + p.name, 2 * time.Minute, p.atRest})
		}
	}
	for _, backends := range backendCounts {
		jobs = append(jobs, job{fmt.Sprint("renewals of ", backends), 2 * time.Minute, renewals(backends)})
	}
	return []stage{{append(jobs, wholeHostJobs()...), together}}
}

// bytesWritten returns what processes have sent to the disk.
func bytesWritten(pids ...int) (sum float64) {
	for _, pid := range pids {
		n, err := writtenBy(pid)
		check(err)
		sum += float64(n)
	}
	return sum
}

// putBytes returns the KB that each of some processes writes for a put of 100 bytes. The puts come slowly enough to disturb no other
// job, and one at a time, so they share no sync.
func putBytes(pids []int, period time.Duration, put func(path string) error) float64 {
	before := bytesWritten(pids...)
	puts := paced(period, func(i int) { check(put("/put/" + strconv.Itoa(i))) })
	return (bytesWritten(pids...) - before) / float64(puts*len(pids)) / 1000
}

// paced calls do at renewalRate for a period, and returns how often.
func paced(period time.Duration, do func(i int)) int {
	count := max(int(period.Seconds()*renewalRate), 1)
	began := time.Now()
	for i := range count {
		do(i)
		time.Sleep(time.Until(began.Add(time.Duration(i+1) * time.Second / renewalRate)))
	}
	return count
}

// agentsPutBytes measures the host that takes the puts. Its peers write less, since they sync once a second.
func agentsPutBytes(_ string, n sizes, r results) error {
	h := processes(1)[0]
	r["put bytes, syncagent"] = putBytes(pidsOf(h), n.window, func(path string) error { return put(h, path) })
	return nil
}

func etcdPutBytes(dir string, n sizes, r results) error {
	e, err := startEtcd(dir, 1)
	if err != nil {
		return err
	}
	defer e.stop() //nolint:errcheck // it is killed
	pids := []int{e.processes[0].Process.Pid}
	r["put bytes, etcd"] = putBytes(pids, n.window, func(path string) error { return e.clients[0].put(path, make([]byte, 100)) })
	return nil
}

// renewals measures a host with a template over backends that another host renews, one after the other, with unchanged addresses.
func renewals(count int) func(string, sizes, results) error {
	return func(dir string, n sizes, r results) error {
		hosts, backends := processes(2), scaled(count)
		from, to := hosts[0], hosts[1]
		renewal := func(i int) *apiv1.PutRequest {
			i %= backends
			ttl := &apiv1.PutRequest_Ttl{Ttl: durationpb.New(10 * time.Minute)}
			return &apiv1.PutRequest{Path: "/m/" + addressName(i), Value: []byte(address(i)), Expiry: ttl}
		}
		var all []*apiv1.Op
		for i := range backends {
			all = append(all, &apiv1.Op{Op: &apiv1.Op_Put{Put: renewal(i)}})
		}
		putAll := func() {
			for ops := range slices.Chunk(all, 100) { // few enough to be stored as single puts are
				_, err := from.Client.KV.Batch(context.Background(), connect.NewRequest(&apiv1.BatchRequest{Ops: ops}))
				check(err)
			}
		}
		putAll()
		c := newChanger(dir, func(word string) error { return from.Put("/m/"+hot, word) })
		list := filepath.Join(dir, "list")
		check(os.Mkdir(list, 0o755))
		reconfigure(to, templateOfM(c, list, "strict_expiry: false"))
		to.Must("reload")
		c.write()
		c.await(1)
		putAll() // the template syncs a page at the first renewal of each value, which is no daily cost
		c.write()
		c.await(1)
		checkList(list, backends)

		pids := pidsOf(to)
		awaitQuiet(pids)
		began, written := time.Now(), bytesWritten(pids...)
		ranBefore, _ := scheduled(pids)
		paced(n.window, func(i int) {
			_, err := from.Client.KV.Put(context.Background(), connect.NewRequest(renewal(i)))
			check(err)
		})
		ran, _ := scheduled(pids)
		seconds := time.Since(began).Seconds()
		r[fmt.Sprint("renewals processor ", count)] = 100 * (ran - ranBefore).Seconds() / seconds
		r[fmt.Sprint("renewals disk ", count)] = (bytesWritten(pids...) - written) / seconds * (24 * time.Hour).Seconds() / 1e9
		return wait(func() error { return process.Equal(hosts...) })
	}
}

func agentsAtRest(_ string, n sizes, r results) error {
	r["rest"], r["wakes"] = atRest(pidsOf(processes(3)...), n.window/2)
	return nil
}

func (p peerSystem) atRest(dir string, n sizes, r results) error {
	s, err := p.start(dir)
	if err != nil {
		return err
	}
	r[p.name+" rest"], r[p.name+" wakes"] = atRest(s.pids, n.window/2)
	return nil
}

// mirrorAtRest counts the bytes of a host with many files in a mirror. The time is long enough for a check of all files.
func mirrorAtRest(dir string, n sizes, r results) error {
	h, files := processes(1)[0], manyFiles(n.files)
	c := newChanger(dir, putCertificate(h))
	loadBelowM(h, files)
	mirrorOnAll([]*process.Host{h}, c, noDebounce)
	awaitFiles(mirrored(h), files)
	c.write()
	c.await(1)
	h.Stop()
	h.Start()          // the first check after a fill belongs to it: it reads the newest files, which sets their access times
	time.Sleep(n.rest) // the kernel charges the agent one page a minute after its start, without a sync, and none later
	began, before := time.Now(), bytesWritten(pidsOf(h)...)
	time.Sleep(n.rest)
	r["mirror rest disk"] = (bytesWritten(pidsOf(h)...) - before) / time.Since(began).Seconds()
	return nil
}
