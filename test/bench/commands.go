package main

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/internal/record"
	"syncagent/test/process"
)

// The table of commands shows that cost follows the job. Each figure is a ratio of CPU times, those of the caller and of its agent.

// ratio is a row of that table.
type ratio struct {
	figure, work, base string
	most               float64 // the goal
}

var commandRatios = []ratio{
	{"keys", "a template that reads each listed value with `key`", "`tree`", 2},
	{"getv", "the same with `lsdir` and `getv`", "`tree`", 2},
	{"nested", "the same with nested lists and absent keys", "`tree`", 2},
	{"one key", "`render` of one key in a full store", "an empty store", 1.2},
	{"history", "`history PREFIX/ -n 1`", "`ls`", 1.5},
	{"acl diff", "`acl diff` of a policy that takes no right away", "`ls`", 1.5},
	{"export", "`export` as tar", "GNU tar", 3},
	{"plan", "`plan` of a policy, a services file and 10,000 values, all unchanged", "`import --dry-run`", 4.0 / 3},
	{"directories", "`plan` of 250 directories with four files each, all unchanged", "the same files in one", 2},
	{"tab", "Tab in a full store", "an empty store", 1.2},
	{"depth", "`ls --depth 1` in a full store", "an empty store", 1.2},
	{"depth, Go", "the same list by the Go client", "an empty store", 1.2},
	{"depth, HTTP", "the same list by HTTP with JSON", "an empty store", 1.2},
	{"log", "`log -n 20` beside a million values and 100 heartbeats", "beside 1,000 values", 2},
	{"services", "`services apply --dry-run` of 100 services on 1,000 hosts", "10 on 100", 12},
}

func commandGoals() (all []goal) {
	for _, r := range commandRatios {
		all = append(all, goal{figure: r.figure, most: r.most})
	}
	return all
}

func commandStages() []stage {
	return []stage{{[]job{{"commands", 3 * time.Minute, commandCosts}, {"commands, services", time.Minute, servicesCost}, {"commands, log", 6 * time.Minute, logCost}}, once}}
}

// leastCPU returns the least CPU time of three runs of some work: in this process, in the commands that it runs, and in the agent.
func leastCPU(h *process.Host, work func()) float64 {
	used := func() time.Duration {
		var children syscall.Rusage
		check(syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children))
		agent, _ := scheduled(pidsOf(h))
		return agent + processorTime() + time.Duration(children.Utime.Nano()+children.Stime.Nano())
	}
	var least time.Duration
	for range 3 {
		before := used()
		work()
		time.Sleep(time.Duration(scaled(200)) * time.Millisecond) // the agent may still work on a list that its caller has left
		took := used() - before
		least = min(cmp.Or(least, took), took)
	}
	return least.Seconds()
}

func commandCosts(dir string, _ sizes, r results) error {
	h := processes(1)[0]
	command := func(args ...string) float64 { return leastCPU(h, func() { h.Must(args...) }) }
	render := func(functions, text string) float64 {
		return command("render", textFile(dir, "template", text), "--functions", functions)
	}
	load := func(format string, count int) {
		values := map[string]string{}
		for i := range count {
			values[fmt.Sprintf(format, i)] = strings.Repeat("v", 100)
		}
		loadBelowM(h, values)
		awaitQuiet(pidsOf(h))
	}
	small := func() results {
		return results{
			"one key":     render("consul-template", `{{key "one"}}`),
			"tab":         command("__complete", "get", "/"),
			"depth":       command("ls", "/", "--depth", "1"),
			"depth, Go":   leastCPU(h, repeated(func() { listTopInGo(h) })),
			"depth, HTTP": leastCPU(h, repeated(func() { listTopByHTTP(h) })),
		}
	}
	h.MustBatch(map[string]string{"/one": "1", "/m/one": "1"})
	empty := small()
	load("big/k%d", scaled(100_000))
	load("flat/h%d", scaled(10_000))
	load("web/h%d/addr", scaled(10_000))
	for name, full := range small() {
		r[name] = full / empty[name]
	}

	tree := render("consul-template", `{{range tree "m/web"}}{{.Value}}{{end}}`)
	r["keys"] = render("consul-template", `{{range ls "m/flat"}}{{key .Path}}{{end}}`) / tree
	r["getv"] = render("confd", `{{range lsdir "/m/web"}}{{getv (printf "/m/web/%s/addr" .)}}{{end}}`) / tree
	r["nested"] = render("confd", `{{range lsdir "/m/web"}}{{$h := printf "/m/web/%s" .}}{{range ls $h}}{{getv (print $h "/no" .) .}}{{end}}{{end}}`) / tree

	names := command("ls", "/m/big")
	r["history"] = command("history", "/m/big/", "-n", "1") / names
	r["acl diff"] = command("acl", "diff", textFile(dir, "policy", h.Must("acl", "show")+"* /new read\n")) / names

	files := filepath.Join(dir, "files")
	h.Must("export", "/m/flat", files)
	tar := leastCPU(h, func() { check(exec.Command("tar", "-cf", filepath.Join(dir, "gnu.tar"), "-C", files, ".").Run()) })
	r["export"] = command("export", "/m/flat", filepath.Join(dir, "our.tar")) / tar

	textFile(dir, "services.yaml", `"@hosts": {mirrors: [{prefix: /m/flat, dir: /srv/flat}]}`)
	h.Must("services", "apply", filepath.Join(dir, "services.yaml"))
	textFile(dir, "policy", h.Must("acl", "show"))
	deploy := textFile(dir, "deploy.yaml", "policy: policy\nservices: services.yaml\ndirectories: [{dir: files, prefix: /m/flat}]")
	r["plan"] = command("plan", deploy) / command("import", files, "/m/flat", "--delete", "--dry-run")

	many, one := deployDirectories(h, dir)
	r["directories"] = command("plan", many) / command("plan", one)
	return nil
}

// deployDirectories stores the files of many directories. It returns a deploy file that names each, and one that names their parent.
func deployDirectories(h *process.Host, dir string) (many, one string) {
	list := "directories:\n"
	for i := range scaled(250) {
		site := filepath.Join(dir, "sites", fmt.Sprint(i))
		check(os.MkdirAll(site, 0o700))
		for _, name := range []string{"a", "b", "c", "d"} {
			textFile(site, name, strings.Repeat("v", 100))
		}
		list += fmt.Sprintf("  - {dir: sites/%d, prefix: /m/sites/%[1]d, mode: default}\n", i)
	}
	h.Must("import", filepath.Join(dir, "sites"), "/m/sites", "--mode", "default")
	return textFile(dir, "many.yaml", list), textFile(dir, "one.yaml", "directories: [{dir: sites, prefix: /m/sites, mode: default}]")
}

// textFile writes a file, and returns its path.
func textFile(dir, name, text string) string {
	check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	return filepath.Join(dir, name)
}

// repeated makes work that is too short to time by itself.
func repeated(work func()) func() {
	return func() {
		for range scaled(200) {
			work()
		}
	}
}

func listTopInGo(h *process.Host) {
	_, err := h.Client.Entries(context.Background(), &apiv1.ListRequest{Names: true, Depth: 1}, func(*apiv1.Entry) error { return nil })
	check(err)
}

func listTopByHTTP(h *process.Host) {
	kv := apiv1connect.NewKVClient(h.Client.HTTP(), "http://agent", connect.WithProtoJSON())
	stream, err := kv.List(context.Background(), connect.NewRequest(&apiv1.ListRequest{Names: true, Depth: 1}))
	check(err)
	for stream.Receive() {
	}
	check(cmp.Or(stream.Err(), stream.Close()))
}

// absentHost returns the line of a policy for the host hNUMBER, which never starts.
func absentHost(number int) string {
	key := ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%032d", number))
	return fmt.Sprintf("identity h%d %s\n", number, record.KeyOf(key))
}

func servicesCost(dir string, _ sizes, r results) error {
	h := processes(1)[0]
	dryRun := func(services, hosts int) float64 {
		policy, group := "syncagent-policy 1\n@hosts peer\n@hosts / rw\n"+h.Identity+"\n", "group @hosts "+h.Name
		for i := range hosts - 1 {
			policy += absentHost(i)
			group += fmt.Sprint(" h", i)
		}
		h.Must("acl", "apply", textFile(dir, "policy", policy+group+"\n"), "-y")
		text := "\"@hosts\":\n  mirrors:\n"
		for i := range services {
			text += fmt.Sprintf("    - {name: s%d, prefix: /s/%[1]d, dir: /srv/s%[1]d}\n", i)
		}
		file := textFile(dir, "services.yaml", text)
		return leastCPU(h, func() { h.Must("services", "apply", file, "--dry-run") })
	}
	few := dryRun(10, scaled(100))
	r["services"] = dryRun(100, scaled(1000)) / few
	return nil
}

// logCost lists the same 20 changes on one agent, before and after it gets many values and heartbeats.
func logCost(dir string, _ sizes, r results) error {
	h := processes(1)[0]
	log := func(values, heartbeats int) float64 {
		input := filepath.Join(dir, "input.tar")
		check(writeTar(input, values))
		h.Must("import", input, "/k")
		beat := func() {
			for i := range heartbeats {
				_, err := h.Client.Put(context.Background(), fmt.Sprint("/up/", i), []byte("up"), client.TTL(time.Hour))
				check(err)
			}
		}
		beat()
		for i := range 20 {
			h.Must("put", fmt.Sprint("/conf/", i), fmt.Sprint(values))
			beat()
		}
		for range 12 { // the store merges its tables for a while after a large import
			awaitQuiet(pidsOf(h))
		}
		return leastCPU(h, func() { h.Must("log", "-n", "20") })
	}
	few := log(1000, 0)
	r["log"] = log(scaled(manyPaths), 100) / few
	return nil
}
