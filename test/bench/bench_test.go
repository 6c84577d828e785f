package main

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// TestMain lets the test's program play the other parts, too, when it starts itself once more.
func TestMain(m *testing.M) {
	playPart()
	defer removeBuilt() // the tests share the program
	m.Run()
}

// Some figures of each kind, with next to no work: they still run, and give something. Times are nobody's business here.
func TestFiguresRun(t *testing.T) {
	*scale, *repeat = 0.001, 1
	some := regexp.MustCompile(`^(raw|durable put in process, 64|restore|catch-up, (1k single puts|200 MB in values of 4)|heal after a partition, 1k|100 writers|bytes on the wire per put, 2 agents, 5000|propagation p50 / p99, 2 agents, 5000|puts beside|growth: a put|etcd of 1: durable put, 64|bare gossipsub: message to the last, 2 hosts, 500|go-ds-crdt, bitswap, badger: (durable|catch-up))`)
	run := 0
	for _, f := range slices.Concat(storeFigures(), backupFigures(), networkFigures(), valueFigures(), floodFigures(), growthFigures(), etcdFigures(), libraryFigures()) {
		if !some.MatchString(f.name) {
			continue
		}
		run++
		shown, note, err := f.median()
		if err != nil && !errors.Is(err, errAbsent) {
			t.Errorf("%s: %v", f.name, err)
		}
		t.Log(f.name, shown, note, err)
	}
	if run < 15 {
		t.Errorf("only %d figures were run", run)
	}
}

// Jobs of the page that need no servers, with next to no work.
func TestReloadTableRuns(t *testing.T) {
	*scale = 0.001
	some := regexp.MustCompile(`^many files|no network|^renewals of 500$|^bytes of a put, sync|^idle mirror|^reads, .*(client|handler)`)
	jobs := slices.DeleteFunc(jobsOf(pageStages()), func(j job) bool { return !some.MatchString(j.name) })
	n := sizes{few: 1, many: 2, files: 10, changes: 1, window: 100 * time.Millisecond, rest: time.Millisecond}
	r := results{}
	for _, j := range jobs {
		if err := j.runHere(n, r); err != nil {
			t.Fatalf("%s: %v", j.name, err)
		}
	}
	reads := []string{"reads, a bare Go HTTP handler", "read CPU, syncagent, `client.Get` in Go"}
	for _, cell := range append(reads, "fill", "local fill", "plain", "check", "swap", "links", noStore+" many", "renewals processor 500") {
		if r[cell] <= 0 || !strings.Contains(r.tables(n), r.show("", cell)) {
			t.Errorf("%s is %g in\n%s", cell, r[cell], r.tables(n))
		}
	}
	for _, cell := range []string{"put bytes, syncagent", "renewals disk 500", "mirror rest disk"} { // zero on a file system in memory
		if r.show("", cell) == unmeasured {
			t.Errorf("%s is missing", cell)
		}
	}
}

func TestCommandTableRuns(t *testing.T) {
	testkit.Slow(t)
	*scale = 0.001
	r := results{}
	for _, j := range jobsOf(commandStages()) {
		if err := j.runHere(sizes{}, r); err != nil {
			t.Fatalf("%s: %v", j.name, err)
		}
	}
	for _, c := range commandRatios {
		if r[c.figure] <= 0 {
			t.Errorf("%s is %g", c.figure, r[c.figure])
		}
	}
}

// The job replaces its process, so it has to run apart.
func TestWholeHostRuns(t *testing.T) {
	testkit.Slow(t)
	if out, err := exec.Command("unshare", "--map-root-user", "--mount", "true").CombinedOutput(); err != nil {
		t.Skipf("no namespaces here: %v: %s", err, out)
	}
	*scale = 0.001
	if err := buildProgram(); err != nil {
		t.Fatal(err)
	}
	r := results{}
	if err := wholeHostJobs()[0].runApart(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if whole, service := r["host memory"], r["host service memory"]; service <= 0 || whole <= 10*service {
		t.Errorf("the host has %g MB, and each of its ten services %g MB", whole, service)
	}
}

func TestMedian(t *testing.T) {
	*repeat = 3
	values := []float64{3, 1, 2}
	f := figure{unit: "/s", measure: func(string) (float64, string, error) {
		v := values[0]
		values = values[1:]
		return v, "", nil
	}}
	if shown, note, err := f.median(); shown != "2/s" || note != "1/s to 3/s" || err != nil {
		t.Errorf("%q, %q, %v", shown, note, err)
	}
}

// The libraries that are measured alone are those that the product is made of.
func TestStackHasTheProductsVersions(t *testing.T) {
	requirements := func(file string) map[string]string {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		versions := map[string]string{}
		for _, m := range regexp.MustCompile(`(?m)^\t(\S+) (v\S+)`).FindAllStringSubmatch(string(b), -1) {
			versions[m[1]] = m[2]
		}
		return versions
	}
	ours, shared := requirements("../../go.mod"), 0
	for module, version := range requirements("stack/go.mod") {
		if ours[module] == "" {
			continue
		}
		shared++
		if ours[module] != version {
			t.Errorf("%s is at %s in test/bench/stack, and at %s in the product: go -C test/bench/stack get %[1]s@%[3]s", module, version, ours[module])
		}
	}
	if shared < 50 {
		t.Errorf("only %d modules are in both", shared)
	}
}
