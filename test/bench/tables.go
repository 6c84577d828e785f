package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// The rows that the README quotes.
const (
	reloadRow     = "one value of 2 KB to 5 hosts, a put with `--wait`"
	putsRow       = "durable puts a second, 64 callers"
	watchRow      = "a put reaches a watch on another host"
	storeRow      = "100,000 values"
	hostRow       = "ten templates: CPU time a second"
	hostMemoryRow = "ten templates: private memory"
)

const unmeasured = "-"

// tables returns the figures in Markdown, one in each cell.
func (r results) tables(n sizes) string {
	var out strings.Builder
	row := func(cells ...string) { fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | ")) }
	table := func(title string, columns ...string) {
		fmt.Fprintf(&out, "\n## %s\n\n", title)
		row(columns...)
		fmt.Fprintf(&out, "%s|\n", strings.Repeat("|---", len(columns)))
	}
	ms := func(name string) string { return r.show("ms", name) }
	files, values := commas(n.files), commas(n.values)

	compared := func(work, figure string) {
		cells := []string{work, ms(figure)}
		for _, p := range peers {
			cells = append(cells, ms(p.name+" "+figure))
		}
		row(cells...)
	}
	alone := func(work, ours, local string) { row(work, ours, "", "", "", local) }

	table("Latency from a write to a reload", "work", "syncagent", "etcd", "Consul", consulTemplate, noStore)
	alone(fmt.Sprintf("a whole `import --delete --wait all --for triggered` to %d hosts, one of %d files changed", n.few, siteFiles), ms("deploy"), "")
	alone(fmt.Sprintf("one value of 2 KB to %d hosts, a put with `--wait`", n.few), ms("awaited"), "")
	alone("the same as an import", ms("import"), "")
	alone("one value, a put without `--wait`", ms("default"), "")
	compared("the same with `debounce` 1 ms, as in all rows below", "few")
	compared("CPU time per host for that change, without the command", "few processor")
	compared(fmt.Sprintf("one value to %d hosts", n.many), "many")
	alone("one of "+files+" files", ms("plain"), "")
	alone("the same with `check`", ms("check"), "")
	alone("the same with `swap: directory` (no network: a hard link for each file)", ms("swap"), ms("links"))
	row("a template over "+values+" values", ms("template"), ms("etcd template"), ms("Consul template"), ms(consulTemplate+" template"), "")
	alone("the same as a template service", ms("render"), "")
	alone(files+" files to a new host (no network: eight synced at a time)", ms("fill"), ms("local fill"))
	alone("CPU time of an import with "+commas(scaled(2000))+" watches of other paths, relative to one watch", r.show("times", "watches"), "")

	table("Write throughput and latency", "three agents or servers, one client", "syncagent", "etcd")
	row("durable puts a second, 1 caller", r.show("", "puts of 1, syncagent"), r.show("", "puts of 1, etcd"))
	row(putsRow, r.show("", "puts of 64, syncagent"), r.show("", "puts of 64, etcd"))
	row(watchRow, ms("put to watch, syncagent"), ms("put to watch, etcd"))

	table("Read throughput", "one agent or server, 16 callers", "reads a second", "server CPU time per read")
	for _, w := range readWays {
		row(w.name, r.show("", "reads, "+w.name), r.show("µs", "read CPU, "+w.name))
	}

	table("CPU usage and disk I/O", "one agent or server", "syncagent", "etcd", "Consul")
	row("a put of 100 bytes: disk writes", r.show("KB", "put bytes, syncagent"), r.show("KB", "put bytes, etcd"), "")
	for _, count := range backendCounts {
		work := fmt.Sprintf("%d renewals a second from another host, a template over %s backends", renewalRate, commas(scaled(count)))
		row(work+": CPU usage", r.show("%", fmt.Sprint("renewals processor ", count)), "", "")
		row("the same: disk writes", r.show("GB a day", fmt.Sprint("renewals disk ", count)), "", "")
	}
	row("an idle mirror of "+files+" files: disk writes", r.show("bytes a second", "mirror rest disk"), "", "")
	row("idle: CPU time a second", ms("rest"), ms("etcd rest"), ms("Consul rest"))
	row("idle: wake-ups a second", r.show("", "wakes"), r.show("", "etcd wakes"), r.show("", "Consul wakes"))

	table("A whole idle host", "all its processes", "syncagent, with a service for each template", "a Consul client with "+consulTemplate)
	host := func(work, unit, name string) { row(work, r.show(unit, name), r.show(unit, "Consul "+name)) }
	host(hostRow, "ms", usualHost.name+" processor")
	host(hostMemoryRow, "MB", usualHost.name+" memory")
	row("private memory of one of those services", r.show("MB", usualHost.name+" service memory"), "")
	host("100 templates: CPU time a second", "ms", busyHost.name+" processor")
	host("100 templates: private memory", "MB", busyHost.name+" memory")
	row("ten templates in a services file of 48 KB, the rest for other groups: CPU time a second", ms(sharingHost.name+" processor"), "")
	row("the same: private memory", r.show("MB", sharingHost.name+" memory"), "")

	table("CPU time of starts and checks", "work", "syncagent", consulTemplate)
	row("the start of a command", ms("command start"), ms(consulTemplate+" start"))
	row("one changed file among "+commas(min(checkedFiles, n.files))+", with `check: true`", ms("check processor"), "")
	row("one among "+files+", with a check that names `$SYNCAGENT_STAGED`", ms("staged processor"), "")

	table("CPU time of commands", "work, with the agent's share", "compared with", "ratio")
	for _, c := range commandRatios {
		row(c.work, c.base, r.show("times", c.figure))
	}

	table("Memory, disk space and startup time", "store", "memory when idle", "disk", "startup after kill -9", "first sync of a new host", "its peak memory")
	for _, size := range storeSizes {
		of := func(unit, name string) string { return r.show(unit, fmt.Sprint(name, " ", size)) }
		row(commas(int(float64(size)**scale))+" values", of("MB", "memory"), of("MB", "disk"), of("s", "start"), of("s", "sync"), of("MB", "sync memory"))
	}
	row(commas(scaled(valuesBytes)/1e6)+" MB in values of 4 KB, agents in one process", "", "", "", r.show("s", "first sync of 200 MB"), "")

	table("Large fleets", "one agent with", "memory", "idle CPU usage", "work", "time")
	memory := func(name string) string { return r.show("MB", name+" memory") }
	rest := func(name string) string { return r.show("%", name+" rest") }
	row("19 others, all in one process", "", "", "a put reaches all", ms("put to 20 agents"))
	row(commas(scaled(crowdMembers))+" members by TCP", memory("crowd"), rest("crowd"), "CPU time for a put to all", ms("crowd put"))
	row("", "", "", "CPU time for a new connection", ms("crowd connection"))
	row(commas(scaled(pastHostCount))+" former hosts", memory("past"), rest("past"), "CPU time of a new host's first sync", r.show("s", "past sync"))
	row(commas(scaled(readerCount))+" remote readers", memory("readers"), rest("readers"), "all have a change of 2 KB", ms("readers change"))
	row("", "", "", "CPU time for that change", ms("readers processor"))

	table("Long-running stores", "one reader", "figure")
	row(commas(scaled(agedBackends))+" backends that renew every 20 s, day eight: peak private memory", r.show("MB", "day eight memory"))
	row("the same: CPU time of its store in an hour", r.show("s", "day eight processor"))
	row("the same on day one", r.show("s", "day one processor"))
	row("day eight: disk, once the writers have compacted", r.show("MB", "day eight disk"))
	row("first sync, "+commas(scaled(agedFleet))+" hosts after a year: CPU time", r.show("s", "year sync"))
	deletes := commas(scaled(agedDeploys) * deployFiles)
	row("first sync, deploys with "+deletes+" file names: CPU time; memory", r.show("s", "deploys sync")+"; "+r.show("MB", "deploys memory"))
	row("first sync, as many values: CPU time", r.show("s", "additions sync"))
	return out.String()
}

// show returns a figure with its unit: two digits below 100, and three from there on.
func (r results) show(unit, name string) string {
	v, measured := r[name]
	if !measured {
		return unmeasured
	}
	var number string
	switch {
	case v == 0:
		number = "0"
	case v < 0.995:
		number = fmt.Sprintf("%.2f", v)
	case v < 9.95:
		number = fmt.Sprintf("%.1f", v)
	default:
		step := math.Pow(10, max(math.Floor(math.Log10(v))-2, 0))
		number = commas(int(math.Round(v/step) * step))
	}
	return strings.TrimSpace(number + " " + unit)
}

// commas returns a number with commas between the thousands.
func commas(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", commas(n/1000), n%1000)
}
