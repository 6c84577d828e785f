package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The reload table measures what users wait for: a change becomes a file and a finished command on every host.

// sizes are the amounts of work in the reload table.
type sizes struct {
	few, many int // hosts
	files     int
	values    int // of a template
	changes   int // whose median is taken; a fifth of that where each is slow
	rest      time.Duration
}

func fullSizes() sizes {
	return sizes{few: 5, many: 20, files: scaled(10_000), values: scaled(5000), changes: scaled(50), rest: 5 * time.Second}
}

// results are the cells of the table by name.
type results map[string]float64

// job fills some cells. It has a fresh directory, and its processes end with it.
type job struct {
	name string
	run  func(dir string, n sizes, r results) error
}

func reloadJobs() []job {
	jobs := []job{
		{"one value, syncagent", agentsOneValue},
		{"many files, syncagent", agentsManyFiles},
		{"many files, locally", localManyFiles},
		{"template, syncagent", agentsTemplate},
		{"import beside watches", func(dir string, _ sizes, r results) (err error) {
			r["watches"], _, err = besideWatches(dir)
			return err
		}},
	}
	for _, p := range peers {
		jobs = append(jobs, job{"one value, " + p.name, p.oneValue})
		if p.name != noStore {
			jobs = append(jobs, job{"template, " + p.name, p.template})
		}
	}
	return jobs
}

// measureReload runs jobs. One that fails, or whose peer is not installed, only leaves its own cells empty.
func measureReload(jobs []job, n sizes) (r results, err error) {
	r = results{}
	for _, j := range jobs {
		began := time.Now()
		f := figure{measure: func(dir string) (float64, string, error) { return 0, "", j.run(dir, n, r) }}
		_, failed := f.once()
		switch {
		case failed == nil:
			fmt.Fprintf(os.Stderr, "%s: %s\n", j.name, time.Since(began).Round(time.Second))
		case errors.Is(failed, errAbsent):
			fmt.Fprintf(os.Stderr, "%s: %v\n", j.name, failed)
		default:
			err = errors.Join(err, fmt.Errorf("%s: %w", j.name, failed))
		}
	}
	return r, err
}

// table returns the results in Markdown.
func (r results) table(n sizes) string {
	var out strings.Builder
	row := func(cells ...string) { fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | ")) }
	beside := func(unit string, works ...string) string {
		var all []string
		for _, p := range peers {
			var names []string
			for _, work := range works {
				names = append(names, p.name+" "+work)
			}
			if _, measured := r[names[0]]; measured {
				all = append(all, p.name+" "+r.show(unit, names...))
			}
		}
		return strings.Join(all, ", ")
	}
	row("work", "syncagent", "beside it", "goal")
	row("---", "---", "---", "---")
	row(fmt.Sprintf("one value of 2 KB, %d hosts, `debounce` 1 ms", n.few), r.show("ms", "few"), beside("ms", "few"),
		r.goal(fewGoal, "etcd few", "etcd", "few"))
	row("the same with the default settings: a batch / a put that somebody waits for", r.show("ms", "batch", "awaited"), "",
		r.goal(fewGoal, "etcd few", "etcd", "batch", "awaited"))
	row("the same, a put that nobody waits for", r.show("ms", "default"), "", "")
	row(fmt.Sprintf("one value of 2 KB, %d hosts, `debounce` 1 ms", n.many), r.show("ms", "many"), beside("ms", "many"),
		r.goal(manyGoal, "etcd many", "etcd", "many"))
	row(fmt.Sprintf("one of %d files", n.files), r.show("ms", "plain"), "", "")
	row("the same with `check` / `swap: directory`", r.show("ms", "check", "swap"), "a hard link for each file "+r.show("ms", "links"),
		r.goal(2, "links", "the links", "check", "swap"))
	row(fmt.Sprintf("a template over %d values, in the agent / as a service", n.values), r.show("ms", "template", "render"), beside("ms", "template"),
		r.goal(1, "Consul template", "Consul", "template", "render"))
	row(fmt.Sprintf("%d files to a new host", n.files), r.show("ms", "fill"), "written and synced one by one, locally "+r.show("ms", "local fill"),
		r.goal(0.5, "local fill", "the local figure", "fill"))
	row(fmt.Sprintf("processor time of an import beside %d watches of other paths, divided by that beside one", scaled(2000)),
		r.show("times", "watches"), "", "1.5 times"+r.verdict(1.5, "watches"))
	row("at rest, each second: ms of processor time / wake-ups of a host, or of one server", r.show("", "rest", "wakes"), beside("", "rest", "wakes"),
		fmt.Sprintf("%g%s / %d%s", restGoal, r.verdict(restGoal, "rest"), wakesGoal, r.verdict(wakesGoal, "wakes")))
	return out.String()
}

// The goals for one value are 0.8 times and once the time of Consul with consul-template. That took 1.3 and 1.5 times as long as
// etcd with a bare watcher, which is easier to install.
const (
	fewGoal   = 1.04
	manyGoal  = 1.5
	restGoal  = 3.3 // ms a second
	wakesGoal = 90  // a second
)

// show returns some cells, with a dash for one that was not measured.
func (r results) show(unit string, names ...string) string {
	var all []string
	for _, name := range names {
		v, measured := r[name]
		switch {
		case !measured:
			all = append(all, "-")
		case v < 100:
			all = append(all, fmt.Sprintf("%.1f", v))
		default:
			all = append(all, fmt.Sprintf("%.0f", v))
		}
	}
	return strings.TrimSpace(strings.Join(all, " / ") + " " + unit)
}

// goal says whether cells are within a multiple of another one, which is called title.
func (r results) goal(times float64, of, title string, names ...string) string {
	goal := fmt.Sprintf("%g times %s", times, title)
	if base, measured := r[of]; measured {
		goal += r.verdict(times*base, names...)
	}
	return goal
}

// verdict says for each of some cells whether it is within a limit.
func (r results) verdict(limit float64, names ...string) string {
	var all []string
	for _, name := range names {
		v, measured := r[name]
		switch {
		case !measured:
			all = append(all, "-")
		case v <= limit:
			all = append(all, "met")
		default:
			all = append(all, "missed")
		}
	}
	return ": " + strings.Join(all, " / ")
}

// localManyFiles does what a mirror of many files cannot avoid, in the plainest way.
func localManyFiles(dir string, n sizes, r results) error {
	files := manyFiles(n.files)
	flushDisk(dir)
	began := time.Now()
	if err := placeFiles(filepath.Join(dir, "files"), files); err != nil {
		return err
	}
	r["local fill"] = milliseconds(time.Since(began))
	var took []time.Duration
	for i := range 5 {
		to := filepath.Join(dir, fmt.Sprint("links", i))
		began := time.Now()
		for d := range fileDirs {
			if err := os.MkdirAll(filepath.Join(to, fileDir(d)), 0o755); err != nil {
				return err
			}
		}
		for name := range files {
			if err := os.Link(filepath.Join(dir, "files", name), filepath.Join(to, name)); err != nil {
				return err
			}
		}
		took = append(took, time.Since(began))
	}
	r["links"] = medianMilliseconds(took)
	return nil
}
