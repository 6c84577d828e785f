package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// peerSystem is another way to get a value to many hosts: three servers, and a program on each host. None of them encrypts or
// authenticates here.
type peerSystem struct {
	name  string
	start func(dir string) (*servers, error)
	host  hostProgram
	pause time.Duration // of that program after a change, which must not count for the next one
}

// hostProgram follows a server, writes the files into dir, and runs the command. With list it renders listTemplate.
type hostProgram func(url, dir, command string, list bool) *exec.Cmd

const noStore = "no network"

var peers = []peerSystem{
	{name: "etcd", start: etcdServers, host: bareWatcher("etcd")},
	{name: "Consul", start: consulServers, host: bareWatcher("Consul")},
	{name: consulTemplate, start: consulTemplateServers, host: consulTemplateHost, pause: 100 * time.Millisecond},
	{name: noStore, start: noServers, host: bareWatcher(noStore)},
}

// servers are those of a peer that runs.
type servers struct {
	urls []string // for watchers
	pids []int
	put  func(name, value string) error // below /m

	gossip string // where a Consul client joins them

	inputs   []io.Writer // of the watchers
	watchers []int       // their processes
}

// load puts many values.
func (s *servers) load(values map[string]string) error {
	var puts errgroup.Group
	puts.SetLimit(32)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		puts.Go(func() error { return s.put(name, values[name]) })
	}
	return puts.Wait()
}

func etcdServers(dir string) (*servers, error) { return etcdCluster(dir, 3) }

func etcdCluster(dir string, nodes int) (*servers, error) {
	e, err := startEtcd(dir, nodes)
	if err != nil {
		return nil, err
	}
	measured.Cleanup(func() { _ = e.stop() })
	s := &servers{urls: e.urls, put: func(name, value string) error { return e.clients[0].put("/m/"+name, []byte(value)) }}
	for _, p := range e.processes {
		s.pids = append(s.pids, p.Process.Pid)
	}
	return s, nil
}

// noServers hands each value to the watchers through pipes. It shows what the files and commands alone cost.
func noServers(string) (*servers, error) {
	s := &servers{urls: []string{""}}
	s.put = func(name, value string) error {
		for _, input := range s.inputs {
			if _, err := fmt.Fprintf(input, "%q %q\n", name, value); err != nil {
				return err
			}
		}
		return nil
	}
	return s, nil
}

// startProcess runs a program until the measurement ends.
func startProcess(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(cmd.Start())
	measured.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// bareWatcher returns the program of watcher.go for a system.
func bareWatcher(system string) hostProgram {
	return func(url, dir, command string, list bool) *exec.Cmd {
		self, err := os.Executable()
		check(err)
		cmd := exec.Command(self, url, dir, command, fmt.Sprint(list))
		cmd.Env = []string{watcherVariable + "=" + system}
		return cmd
	}
}

func (p peerSystem) newChanger(dir string, put func(word string) error) *changer {
	c := newChanger(dir, put)
	c.prepare = func() { time.Sleep(p.pause) }
	return c
}

// addHost starts a watcher, and returns the directory of its files.
func (p peerSystem) addHost(s *servers, dir string, c *changer, list bool) string {
	number := len(s.inputs)
	dir = filepath.Join(dir, fmt.Sprint("host", number))
	cmd := p.host(s.urls[number%len(s.urls)], dir, c.command(dir), list)
	cmd.Env, cmd.Stderr = append(cmd.Env, "PATH="+os.Getenv("PATH")), os.Stderr
	input, err := cmd.StdinPipe()
	check(err)
	s.inputs = append(s.inputs, input)
	startProcess(cmd)
	s.watchers = append(s.watchers, cmd.Process.Pid)
	return dir
}

func (p peerSystem) oneValue(dir string, n sizes, r results) error {
	s, err := p.start(dir)
	if err != nil {
		return err
	}
	c := p.newChanger(dir, func(word string) error { return s.put(hot, certificate(word)) })
	for range n.few {
		p.addHost(s, dir, c, false)
	}
	r[p.name+" few"], r[p.name+" few processor"] = c.measure(s.watchers, n.changes)
	for range n.many - n.few {
		p.addHost(s, dir, c, false)
	}
	r[p.name+" many"] = c.median(s.watchers, n.changes)
	return nil
}

func (p peerSystem) template(dir string, n sizes, r results) error {
	s, err := p.start(dir)
	if err != nil {
		return err
	}
	if err := s.load(addresses(n.values)); err != nil {
		return err
	}
	c := p.newChanger(dir, func(word string) error { return s.put(hot, word) })
	files := p.addHost(s, dir, c, true)
	r[p.name+" template"] = c.median(s.watchers, n.changes/2)
	checkList(files, n.values)
	return nil
}
