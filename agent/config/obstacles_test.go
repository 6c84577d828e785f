package config

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestObstaclesOfTheHost(t *testing.T) {
	t.Parallel()
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	takePort := func(t *testing.T, c *Config) {
		t.Helper()
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		t.Cleanup(func() { _ = l.Close() })
		_, port, _ := net.SplitHostPort(l.Addr().String())
		c.Listen = []string{"/ip4/127.0.0.1/tcp/" + port}
	}
	for name, each := range map[string]struct {
		change func(*testing.T, *Config)
		want   string // empty: nothing but the identity
	}{
		"none": {func(*testing.T, *Config) {}, ""},
		"port": {takePort, "another process has the port"},
		"own port": {func(t *testing.T, c *Config) {
			takePort(t, c)
			l, err := net.Listen("unix", c.API.Socket)
			must(t, err)
			t.Cleanup(func() { _ = l.Close() })
		}, ""},
		"no address":  {func(_ *testing.T, c *Config) { c.Listen = []string{"/ip4/192.0.2.7/tcp/0"} }, "none of the addresses"},
		"one address": {func(_ *testing.T, c *Config) { c.Listen = append(c.Listen, "/ip4/192.0.2.7/tcp/0") }, ""},
		"socket":      {func(t *testing.T, c *Config) { must(t, os.WriteFile(c.API.Socket, nil, 0o600)) }, "is not a socket"},
		"network":     {func(_ *testing.T, c *Config) { c.Network = "second" }, "has the data of network first"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			c := Config{File: filepath.Join(dir, "syncagent.yaml"), DataDir: dir, Network: "first", Listen: []string{"/ip4/127.0.0.1/tcp/0"}, Bootstrap: []string{"web1:7424"}}
			c.API.Socket = filepath.Join(dir, "s")
			must(t, os.Mkdir(filepath.Join(dir, "store"), 0o700))
			must(t, c.NoteNetwork())
			each.change(t, &c)
			found := c.Obstacles(time.Now())[1:] // the first is the missing identity
			if (len(found) == 0) != (each.want == "") || !strings.Contains(strings.Join(found, "\n"), each.want) {
				t.Errorf("got %q, want %q", found, each.want)
			}
		})
	}
}

func TestStoreCountsBetweenTwoRenames(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"store": true, "store.scrub-old": true, "store.rebuilt": true, "store.scrub-new": false, "store.damaged-1": false} {
		c := Config{DataDir: t.TempDir()}
		if err := os.Mkdir(filepath.Join(c.DataDir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		if got := c.HasStore(); got != want {
			t.Errorf("with only %s: %t", name, got)
		}
	}
}
