package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

const noDebounce = "debounce: {min: 1ms, max: 1ms}"

// reconfigure replaces the mirrors and templates of a host by these lines, from its next start or reload on.
func reconfigure(h *process.Host, lines string) {
	plain := h.Config() + ".plain"
	text, err := os.ReadFile(plain)
	if os.IsNotExist(err) {
		text, err = os.ReadFile(h.Config())
	}
	check(err)
	check(os.WriteFile(plain, text, 0o600))
	check(os.WriteFile(h.Config(), text, 0o600))
	h.Configure(lines)
}

// mirrorOfM returns the configuration of a mirror of /m that runs the command of c.
func mirrorOfM(c *changer, dir, settings string) string {
	return fmt.Sprintf("mirrors: [{prefix: /m, dir: %q, on_change: [/bin/sh, -c, %q], %s}]\n", dir, c.command(dir), settings)
}

// templateOfM returns the configuration of listTemplate with its file in dir and the command of c.
func templateOfM(c *changer, dir, settings string) string {
	return fmt.Sprintf("templates: [{source: %q, destination: %q, on_change: [/bin/sh, -c, %q], %s}]\n",
		listSource(dir), filepath.Join(dir, hot), c.command(dir), settings)
}

// listSource writes listTemplate beside a directory, and returns the file's name.
func listSource(dir string) string {
	check(os.WriteFile(dir+".tmpl", []byte(listTemplate), 0o600))
	return dir + ".tmpl"
}

func mirrorOnAll(hosts []*process.Host, c *changer, settings string) {
	for _, h := range hosts {
		reconfigure(h, mirrorOfM(c, mirrored(h), settings))
		h.Must("reload")
	}
}

// putCertificate returns a changer.put.
func putCertificate(h *process.Host) func(string) error {
	return func(word string) error { return h.Put("/m/"+hot, certificate(word)) }
}

// importCertificate returns a changer.prepare that starts `syncagent import`, and a changer.put that gives it its input. So the start
// of the program counts as little as in the other rows.
func importCertificate(h *process.Host) (prepare func(), put func(string) error) {
	var cmd *exec.Cmd
	var input io.WriteCloser
	prepare = func() {
		var err error
		cmd = h.Command("import", "-", "/m")
		input, err = cmd.StdinPipe()
		check(err)
		check(cmd.Start())
	}
	return prepare, func(word string) error {
		err := json.NewEncoder(input).Encode(map[string]string{"op": "put", "path": "/" + hot, "value": certificate(word)})
		return errors.Join(err, input.Close(), cmd.Wait())
	}
}

// loadBelowM writes values as an import does.
func loadBelowM(h *process.Host, values map[string]string) {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(values)), 1000) {
		batch := map[string]string{}
		for _, name := range names {
			batch["/m/"+name] = values[name]
		}
		h.MustBatch(batch)
	}
}

func agentsOneValue(dir string, n sizes, r results) error {
	hosts := processes(n.few)
	writer := hosts[0]
	c := newChanger(dir, putCertificate(writer))
	mirrorOnAll(hosts, c, noDebounce)
	pids := pidsOf(hosts...)
	r["few"], r["few processor"] = c.measure(pids, n.changes)

	mirrorOnAll(hosts, c, "mode: pull")
	r["default"] = c.median(pids, n.changes/5)
	c.prepare, c.put = importCertificate(writer)
	r["import"] = c.median(pids, n.changes)
	c.prepare, c.put = func() {}, func(word string) error { return putAndWait(writer, certificate(word)) }
	r["awaited"] = c.median(pids, n.changes)
	for _, h := range hosts {
		h.Kill()
	}

	hosts = processes(n.many)
	c.put = putCertificate(hosts[0])
	mirrorOnAll(hosts, c, noDebounce)
	r["many"] = c.median(pidsOf(hosts...), n.changes)
	return nil
}

// putAndWait is `put --wait all --for triggered` of the hot value.
func putAndWait(h *process.Host, value string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	put := &apiv1.PutRequest{Path: "/m/" + hot, Value: []byte(value)}
	w, err := h.Client.WritePart(ctx, []*apiv1.Op{{Op: &apiv1.Op_Put{Put: put}}}, nil, true)
	if err != nil {
		return err
	}
	_, err = h.Client.KV.Wait(ctx, connect.NewRequest(&apiv1.WaitRequest{Path: "/m/" + hot, Version: w.GetVersion(), Stage: apiv1.Stage_STAGE_TRIGGERED}))
	return err
}

// agentsManyFiles fills a host from the start of its agent, which has none of the values, and then changes one file there.
func agentsManyFiles(dir string, n sizes, r results) error {
	hosts, files := processes(2), manyFiles(n.files)
	from, to := hosts[0], hosts[1]
	c := newChanger(dir, putCertificate(from))
	to.Stop()
	loadBelowM(from, files)
	c.write()
	reconfigure(to, mirrorOfM(c, mirrored(to), noDebounce))
	flushDisk(dir)
	began := time.Now()
	to.Start()
	awaitFiles(mirrored(to), files)
	c.await(1)
	r["fill"] = milliseconds(time.Since(began))
	for name, want := range files {
		if err := process.FileIs(filepath.Join(mirrored(to), name), want); err != nil {
			return err
		}
	}
	r["plain"] = c.median(pidsOf(to), n.changes)
	mirrorOnAll(hosts[1:], c, noDebounce+", check: [/bin/true]")
	r["check"] = c.median(pidsOf(to), n.changes/5)
	mirrorOnAll(hosts[1:], c, noDebounce+", swap: directory")
	r["swap"] = c.median(pidsOf(to), n.changes/5)
	return nil
}

// awaitFiles returns when all files are there.
func awaitFiles(dir string, files map[string]string) {
	for name := range files {
		check(process.Await(patience, 10*time.Millisecond, func() error {
			_, err := os.Stat(filepath.Join(dir, name))
			return err
		}))
	}
}

func agentsTemplate(dir string, n sizes, r results) error {
	hosts := processes(2)
	from, to := hosts[0], hosts[1]
	c := newChanger(dir, func(word string) error { return from.Put("/m/"+hot, word) })
	loadBelowM(from, addresses(n.values))
	check(wait(func() error { return process.Equal(hosts...) }))
	own, service := filepath.Join(dir, "own"), filepath.Join(dir, "service")
	check(os.Mkdir(own, 0o755))
	check(os.Mkdir(service, 0o755))

	reconfigure(to, templateOfM(c, own, noDebounce))
	to.Must("reload")
	r["template"] = c.median(pidsOf(to), n.changes/2)
	checkList(own, n.values)

	reconfigure(to, "templates: []\n")
	to.Must("reload")
	render, _ := to.Background("render", listSource(own), filepath.Join(service, hot), "--follow", "--on-change", c.command(service), "--debounce", "1ms:1ms")
	r["render"] = c.median([]int{render.Process.Pid}, n.changes/2)
	checkList(service, n.values)
	return nil
}

// checkList fails unless the text of listTemplate has a line for each address and for the hot value.
func checkList(dir string, addresses int) {
	text, err := os.ReadFile(filepath.Join(dir, hot))
	check(err)
	if lines := bytes.Count(text, []byte("\n")); lines != addresses+1 {
		measured.Fatalf("the list has %d lines, want %d", lines, addresses+1)
	}
}
