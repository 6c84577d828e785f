package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"syncagent/test/process"
)

// The table of a whole host counts all processes of an idle host that is set up as in docs/guide.md: the agent, the follower, and a
// service for each template. It has one peer, as the Consul client has one server. Neither of those counts.

// wholeHost is a host of that table.
type wholeHost struct {
	name      string // of its figures
	templates int
	others    int // bytes of the services file for other groups
}

var (
	usualHost   = wholeHost{name: "host", templates: 10}
	busyHost    = wholeHost{name: "host of 100", templates: 100}
	sharingHost = wholeHost{name: "host of 48 KB", templates: 10, others: 47_000}
)

func wholeHostJobs() (jobs []job) {
	for _, w := range []wholeHost{usualHost, busyHost, sharingHost} {
		jobs = append(jobs, job{"whole " + w.name + ", syncagent", 6 * time.Minute, w.ours})
		if w.others == 0 {
			jobs = append(jobs, job{"whole " + w.name + ", Consul", 6 * time.Minute, w.consul})
		}
	}
	return jobs
}

func (w wholeHost) ours(dir string, n sizes, r results) error {
	m := newMachine()
	admin := process.NewHosts(&measured, "admin")[0]
	process.Patience = patience
	process.Join(&measured, admin).Start()
	others := w.otherGroups(admin, dir)
	token := strings.TrimSpace(admin.Must("acl", "invite", "@hosts"))
	listen := fmt.Sprint("/ip4/127.0.0.1/tcp/", freePorts(1)[0])
	m.must("join", token, "--services", "--name", "web1", "--listen", listen, "--http", process.FreeAddress(&measured))

	services := "\"@hosts\":\n  templates:\n"
	for i := range w.templates {
		m.write(fmt.Sprint("etc/t", i), templateOfKey(i))
		services += fmt.Sprintf("    - {name: t%d, source: /etc/t%[1]d, destination: /srv/t%[1]d, on_change: 'true'}\n", i)
	}
	put := func(name, value string) error { return admin.Put("/m/"+name, value) }
	w.putAll(put, "first")
	admin.Must("services", "apply", textFile(dir, "services.yaml", services+others))
	err := process.Await(4*time.Minute, 100*time.Millisecond, func() error {
		if started := len(m.pids("syncagent-render@")); started < w.templates {
			return fmt.Errorf("%d of %d services have started:\n%s", started, w.templates, process.Tail(m.file("log"), 2000))
		}
		return nil
	})
	if err != nil {
		return err
	}
	rendered := func(value string) { w.awaitAll(m.file("srv"), value) }
	rendered("first")
	m.must("services", "enable", "--wait") // the trial of the file goes on after the last service has started
	measureIdle(r, w.name, m.pids("syncagent"), n)
	r[w.name+" service memory"] = privateMemory(m.pids("syncagent-render@")) / float64(w.templates)
	w.putAll(put, "second") // a service that has died would cost nothing
	rendered("second")
	return nil
}

// otherGroups adds groups to the policy, and returns their part of the services file.
func (w wholeHost) otherGroups(admin *process.Host, dir string) (services string) {
	if w.others == 0 {
		return ""
	}
	policy := admin.Must("acl", "show")
	for i := 0; len(services) < w.others; i++ {
		if i%25 == 0 {
			policy += absentHost(i) + fmt.Sprintf("group @g%d h%[1]d\n@g%[1]d peer\n@g%[1]d / read\n", i)
			services += fmt.Sprintf("\"@g%d\":\n  mirrors:\n", i)
		}
		services += fmt.Sprintf("    - {name: m%d, prefix: /config/m%[1]d, dir: /srv/m%[1]d, check: 'm%[1]d -t', on_change: 'systemctl reload m%[1]d'}\n", i)
	}
	admin.Must("acl", "apply", textFile(dir, "policy", policy), "-y")
	return services
}

func (w wholeHost) consul(dir string, n sizes, r results) error {
	if _, err := exec.LookPath(consulTemplate); err != nil {
		return errNoConsulTemplate
	}
	s, err := consulCluster(dir, 1)
	if err != nil {
		return err
	}
	client, url := consulClientAgent(dir, s)
	w.putAll(s.put, "first")
	files := filepath.Join(dir, "srv")
	renderer := exec.Command(consulTemplate, "-consul-addr", url)
	for i := range w.templates {
		name := fmt.Sprint("t", i)
		renderer.Args = append(renderer.Args, "-template", textFile(dir, name, templateOfKey(i))+":"+filepath.Join(files, name)+":true")
	}
	renderer.Env = []string{"PATH=" + os.Getenv("PATH")}
	startProcess(renderer)
	w.awaitAll(files, "first")
	measureIdle(r, "Consul "+w.name, []int{client, renderer.Process.Pid}, n)
	w.putAll(s.put, "second")
	w.awaitAll(files, "second")
	return nil
}

func templateOfKey(i int) string { return fmt.Sprintf(`{{ key "m/t%d" }}`, i) }

func (w wholeHost) putAll(put func(name, value string) error, value string) {
	for i := range w.templates {
		check(put(fmt.Sprint("t", i), value))
	}
}

// awaitAll returns when the files of all templates have a value.
func (w wholeHost) awaitAll(dir, value string) {
	for i := range w.templates {
		check(process.Await(time.Minute, 100*time.Millisecond, func() error { return process.FileIs(filepath.Join(dir, fmt.Sprint("t", i)), value) }))
	}
}

// measureIdle notes the CPU time of some processes in a second, and their private memory.
func measureIdle(r results, name string, pids []int, n sizes) {
	time.Sleep(n.rest / 2) // for the end of earlier work, and the return of its memory
	began, before := time.Now(), withChildren(pids)
	time.Sleep(n.rest)
	r[name+" processor"] = milliseconds(withChildren(pids)-before) / time.Since(began).Seconds()
	r[name+" memory"] = privateMemory(pids)
}

// privateMemory returns the MB of all processes together.
func privateMemory(pids []int) (sum float64) {
	for _, pid := range pids {
		bytes, err := process.MemoryOf(pid, "RssAnon")
		check(err)
		sum += bytes / (1 << 20)
	}
	return sum
}

// withChildren returns the CPU time of processes, and of their commands that have ended. The kernel rounds the latter to 10 ms.
func withChildren(pids []int) time.Duration {
	ran, _ := scheduled(pids)
	for _, pid := range pids {
		_, children, err := ticksOf(pid)
		check(err)
		ran += children
	}
	return ran
}
