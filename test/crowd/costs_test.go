package crowd

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// usage is what the running agents have spent together, and what they hold.
type usage struct {
	processor   time.Duration // without the commands that they run
	sent        int64
	logLines    int
	memory      float64 // bytes, without the program and other mapped files
	sockets     int     // of TCP
	mostSockets int     // of one host
}

func (f *fleet) usage() usage {
	u := usage{sent: f.net.sent()}
	for _, h := range f.hosts {
		u.logLines += strings.Count(read(f.t, h.Log()), "\n")
	}
	for _, h := range f.running() {
		if !h.Alive() {
			f.t.Fatalf("the agent of %s has ended: %s", h.Name, h.Agent.ProcessState)
		}
		sockets := f.sockets(h.Agent.Process.Pid)
		u.sockets += sockets
		u.mostSockets = max(u.mostSockets, sockets)
		u.processor += f.processorTime(h.Agent.Process.Pid)
		u.memory += h.Memory("RssAnon")
	}
	return u
}

// processorTime reads the clock of clock_getcpuclockid(3). /proc counts in steps of 10 ms, which is more than a write costs.
func (f *fleet) processorTime(pid int) time.Duration {
	const schedulerClock = 2
	var spent unix.Timespec
	must(f.t, unix.ClockGettime(int32(^pid<<3|schedulerClock), &spent))
	return time.Duration(spent.Nano())
}

func (f *fleet) sockets(pid int) (n int) {
	_, counters, _ := strings.Cut(read(f.t, fmt.Sprintf("/proc/%d/net/sockstat", pid)), "TCP: inuse")
	_, err := fmt.Sscan(counters, &n)
	must(f.t, err)
	return n
}

func printHeading(policy string) {
	fmt.Printf("%d hosts, %s policy. Except for the time, the figures are those of the average host.\n", *size, policy)
	fmt.Printf("%-40s %8s %8s %7s %8s %7s %9s %6s %s\n", "", "time s", "CPU ms", "% core", "sent KB", "KB/s", "log lines", "MiB", "TCP sockets (most)")
}

// measure repeats work, and prints a row with the mean of the runs. Work may start agents, but must not kill any: their clocks would be lost.
func (f *fleet) measure(what string, runs int, work func()) {
	before := f.usage()
	began := time.Now()
	defer func() { // the costs of a scene that fails help to find the cause
		seconds := time.Since(began).Seconds() / float64(runs)
		after := f.usage()
		hosts := float64(len(f.running()))
		shares := hosts * float64(runs)
		processor := (after.processor - before.processor).Seconds() / shares
		kilobytes := float64(after.sent-before.sent) / 1000 / shares
		lines := float64(after.logLines-before.logLines) / shares
		if f.t.Failed() {
			what = "FAILED: " + what
		}
		fmt.Printf("%-40s %8.2f %8.1f %7.2f %8.1f %7.1f %9.1f %6.0f %.0f (%d)\n", what, seconds, 1000*processor, 100*processor/seconds,
			kilobytes, kilobytes/seconds, lines, after.memory/hosts/(1<<20), float64(after.sockets)/hosts, after.mostSockets)
	}()
	for range runs {
		work()
	}
}

// observe measures a window in which the test does nothing.
func (f *fleet) observe(what string) { f.measure(what, 1, func() { time.Sleep(*window) }) }
