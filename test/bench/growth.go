package main

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"syncagent/internal/record"
)

const (
	otherHosts = 300
	runsOfHost = 8 // each leaves a chain, and an agent compacts its chains when it has more

	fewPaths  = 10_000
	manyPaths = 1_000_000
)

// growthFigures are ratios: the cost of some work in a large network or store, divided by its cost in a small one.
func growthFigures() []figure {
	return []figure{
		{name: "growth: a put with 300 other hosts, beside none", goal: "1 x", unit: "x", measure: putBesideHosts},
		{name: "growth: import, ls, backup, rm -r of 1M paths, beside 10k", goal: "1.3 x per path", unit: "x", measure: perPath("import", "ls", "backup", "rm"), long: true},
		{name: "growth: mirror of 1M paths, beside 10k", goal: "1.3 x per path", unit: "x", measure: perPath("mirror"), long: true},
	}
}

// putBesideHosts compares the processor time of a put in two networks.
func putBesideHosts(dir string) (float64, string, error) {
	none, err := putCost(filepath.Join(dir, "none"), 0)
	if err != nil {
		return 0, "", err
	}
	many, err := putCost(filepath.Join(dir, "many"), otherHosts)
	note := fmt.Sprintf("%s and %s of CPU time for the writer and one receiver; the others are off, and left %d chains each",
		many.Round(time.Microsecond), none.Round(time.Microsecond), runsOfHost)
	used = 0
	return many.Seconds() / none.Seconds(), note, err
}

// putCost returns the processor time of a durable put for two connected agents, which hold the chains of so many other members.
func putCost(dir string, others int) (cost time.Duration, err error) {
	f := newFleet(dir, 2+others)
	absent := f.nodes[2:]
	f.nodes = f.nodes[:2]
	defer func() { err = errors.Join(err, f.stop()) }()
	if err := f.start(); err != nil {
		return 0, err
	}
	for _, other := range absent {
		for _, n := range f.nodes {
			if _, err := n.Ingest(context.Background(), record.KeyOf(other.Key), other.chains()); err != nil {
				return 0, err
			}
		}
	}
	if held := len(f.nodes[0].Heads()); held < others*runsOfHost {
		return 0, fmt.Errorf("the store took %d of %d chains", held, others*runsOfHost)
	}
	count := scaled(2000)
	err = profiled(func() error {
		return errors.Join(f.nodes[0].fill("/put", count, 1, 1), wait(f.equal))
	})
	return used / time.Duration(count), err
}

// chains returns the first block of each run of an agent.
func (n *node) chains() (blocks []record.Parcel) {
	genesis := record.DigestOf(record.GenesisBlock(n.fleet.ID, 0))
	for run := range uint64(runsOfHost) {
		blocks = append(blocks, record.Parcel{Block: n.fleet.block(n.Key, record.Bundle{Incarnation: 1 + run, Seq: 1}, 2, genesis)})
	}
	return blocks
}

// perPath compares the time that commands take for each path of a large store and of a small one. The figure is the worst ratio.
func perPath(commands ...string) func(string) (float64, string, error) {
	return func(dir string) (worst float64, note string, err error) {
		few, err := timePerPath(dir, fewPaths, commands)
		if err != nil {
			return 0, "", err
		}
		many, err := timePerPath(dir, scaled(manyPaths), commands)
		if err != nil {
			return 0, "", err
		}
		for _, name := range commands {
			ratio := many[name] / few[name]
			worst = max(worst, ratio)
			note = join(note, fmt.Sprintf("%s %.2f x (%.1f and %.1f us)", name, ratio, many[name]*1e6, few[name]*1e6))
		}
		return worst, note, nil
	}
}

// timePerPath imports so many paths into a new agent, and runs the other commands on all of them. It returns the seconds of each
// command for one path, without the start of its process.
func timePerPath(dir string, paths int, commands []string) (map[string]float64, error) {
	input := filepath.Join(dir, "input.tar")
	if err := writeTar(input, paths); err != nil {
		return nil, err
	}
	h := processes(1)[0]
	defer h.Kill()
	arguments := map[string][]string{
		"import": {input, "/k"},
		"ls":     {"/k"},
		"backup": {filepath.Join(h.Dir, "backup")},
		"mirror": {"--once", "/k", mirrored(h)},
		"rm":     {"-r", "-y", "/k"},
	}
	timed := func(name string) float64 {
		began := time.Now()
		h.Must(append([]string{name}, arguments[name]...)...)
		return time.Since(began).Seconds()
	}
	start := timed("version")
	took := map[string]float64{}
	for _, name := range slices.Compact(append([]string{"import"}, commands...)) {
		took[name] = (timed(name) - start) / float64(paths)
	}
	return took, nil
}

// writeTar writes an archive with so many files of 100 bytes, a thousand in each directory.
func writeTar(name string, files int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(f)
	archive := tar.NewWriter(buffered)
	value := randomValues(100)
	for i := 0; i < files && err == nil; i++ {
		err = archive.WriteHeader(&tar.Header{Name: fmt.Sprintf("%04d/%07d", i/1000, i), Mode: 0o644, Size: 100})
		if err == nil {
			_, err = archive.Write(value())
		}
	}
	return errors.Join(err, archive.Close(), buffered.Flush(), f.Close())
}
