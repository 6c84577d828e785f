package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

const (
	pageFile   = "docs/performance.md"
	readmeFile = "README.md"

	beginMarker = "<!-- figures: make bench writes them -->\n"
	endMarker   = "<!-- end of figures -->\n"
)

// runPage measures the figures of the page, prints them with the verdicts on their goals, and with -write puts them in the documents.
func runPage(wanted *regexp.Regexp) error {
	if *write {
		if *only != "" || *scale != 1 || *program != "" {
			return errors.New("-write needs a whole run of this source: leave out -only, -scale and -program")
		}
		for _, file := range []string{pageFile, readmeFile} {
			if _, _, _, err := readMarked(file); err != nil {
				return fmt.Errorf("%w; run `make bench` at the top of the source", err)
			}
		}
	}
	s := newSeries() // the build is a part of its time
	if err := buildProgram(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	stages := pageStages()
	for i := range stages {
		stages[i].jobs = slices.DeleteFunc(stages[i].jobs, func(j job) bool { return !wanted.MatchString(j.name) })
	}
	before := readTicks()
	err := s.run(ctx, stages, *repeat, *within)
	r := s.medians()
	figures := r.machine() + s.roundsText() + stolenText(before, readTicks()) + gapsText(s.gaps) + r.tables(fullSizes())
	fmt.Printf("%s\n%s", figures, r.verdicts(slices.Concat(goals, commandGoals())))
	if *write && ctx.Err() == nil {
		err = errors.Join(err, writeFigures(".", figures))
	}
	return err
}

// machine says how the figures were measured.
func (r results) machine() string {
	model := "unknown model"
	cpus, _ := os.ReadFile("/proc/cpuinfo") // some processors have no name there either
	if m := regexp.MustCompile(`(?m)^model name\s*: (.+)$`).FindSubmatch(cpus); m != nil {
		model = string(m[1])
	}
	var system syscall.Sysinfo_t
	_ = syscall.Sysinfo(&system) // it fails only for a bad pointer
	memory := float64(system.Totalram) * float64(system.Unit) / (1 << 30)
	programs := []string{runtime.Version()}
	for _, name := range []string{"etcd", "consul", consulTemplate} {
		out, _ := exec.Command(name, "--version").Output() // the gaps name a program that is missing
		if version := regexp.MustCompile(`\d+\.\d+\.\d+`).Find(out); version != nil {
			programs = append(programs, name+" "+string(version))
		}
	}
	return fmt.Sprintf("The figures are from one run of `make bench` on %d cores (%s) with %.0f GiB of memory\nand a disk that does %s syncs a second, with %s.\n",
		runtime.NumCPU(), model, memory, r.show("", "disk syncs"), strings.Join(programs, ", "))
}

func gapsText(gaps []gap) string {
	if len(gaps) == 0 {
		return ""
	}
	var all []string
	for _, g := range gaps {
		all = append(all, fmt.Sprintf("*%s* (%s)", g.job, g.reason))
	}
	return "\nA dash stands for a figure that is missing from this run: " + strings.Join(all, "; ") + ".\n"
}

// headline returns the README's figures. It quotes the first figure of some rows, so the README cannot have one that the page lacks.
func headline(figures string) string {
	var out strings.Builder
	for _, quote := range []struct{ row, sentence string }{
		{reloadRow, "- **Reload:** five hosts have written the file and run their command %s after a put with `--wait all --for triggered`.\n"},
		{watchRow, "- **Latency:** a put is visible on another host after %s.\n"},
		{putsRow, "- **Throughput:** three agents take %s durable puts a second from 64 callers.\n"},
		{storeRow, "- **Memory:** an idle agent with 100,000 values needs %s.\n"},
		{hostRow, "- **Idle CPU:** a host with the agent and ten template services uses %s of CPU time a second.\n"},
		{hostMemoryRow, "- **Idle memory:** all processes of that host together have %s of private memory.\n"},
	} {
		_, cells, found := strings.Cut(figures, "\n| "+quote.row+" | ")
		figure, _, _ := strings.Cut(cells, " |")
		if found && figure != unmeasured {
			fmt.Fprintf(&out, quote.sentence, figure)
		}
	}
	return out.String()
}

// writeFigures replaces the marked parts of the page and of the README below root.
func writeFigures(root, figures string) error {
	return errors.Join(replaceMarked(filepath.Join(root, pageFile), figures), replaceMarked(filepath.Join(root, readmeFile), headline(figures)))
}

func replaceMarked(file, text string) error {
	before, _, after, err := readMarked(file)
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(before+beginMarker+"\n"+text+"\n"+endMarker+after), 0o644)
}

// readMarked splits a document at its markers.
func readMarked(file string) (before, marked, after string, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", "", "", err
	}
	before, rest, _ := strings.Cut(string(text), beginMarker)
	marked, after, found := strings.Cut(rest, endMarker)
	if !found {
		return "", "", "", fmt.Errorf("%s lacks the lines %q and %q", file, beginMarker, endMarker)
	}
	return before, marked, after, nil
}
