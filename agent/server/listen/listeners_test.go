package listen

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"syncagent/acl"
	"syncagent/agent/server/access"
)

// alarms gathers what is raised, as "code setting".
type alarms map[string]bool

func (a alarms) set(code, setting, message string) {
	if key := strings.TrimSpace(code + " " + setting); message != "" {
		a[key] = true
	} else {
		delete(a, key)
	}
}

func (a alarms) list() []string { return slices.Sorted(maps.Keys(a)) }

// testListeners returns listeners that are not open yet, and their alarms.
func testListeners(c Config) (*Listeners, alarms) {
	raised := alarms{}
	o := Options{
		Log: slog.New(slog.DiscardHandler), Policy: func() *acl.Policy { return nil }, Alarm: raised.set, Closed: func(string, error) {},
		Registerer: prometheus.NewRegistry(),
	}
	l := newListeners(o)
	l.socket = newListener(nil)
	l.Use(c)
	return l, raised
}

// A caller that loses its rights by a reload loses its connection then, not when all connections are looked at next.
func TestReloadClosesConnectionsAtOnce(t *testing.T) {
	c := Config{LocalRules: []access.LocalRule{{User: "54321", Rules: []string{"/certs rw"}}}}
	l, _ := testListeners(c)
	l.interval = 24 * time.Hour
	ours, theirs := net.Pipe()
	open := &conn{Conn: ours}
	l.socket.admit(open, &l.socket.conns)
	if err := open.setIdentity(func() (*access.Caller, error) { return l.rules.Load().Local(0, access.Credentials{UID: 54321}) }); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() { _ = l.Run(ctx) })
	defer done.Wait()
	defer cancel()
	l.Use(Config{LocalRules: []access.LocalRule{{User: "54321", Rules: []string{"/certs read"}}}})
	_ = theirs.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := theirs.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("a caller that may only read now is still connected: %v", err)
	}
}

// Nobody has to tell of files that change: Run looks again and again.
func TestFilesAreLookedAt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	l, _ := testListeners(Config{TokenFile: file})
	l.interval = time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() { _ = l.Run(ctx) })
	defer done.Wait()
	defer cancel()
	if err := os.WriteFile(file, []byte("a-token-of-some-length\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(90 * time.Second); l.Token() == ""; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the new token is not taken")
		}
	}
}

// Connections beyond the limit of a listener are closed, counted and logged; when others end there is room again.
func TestConnectionLimit(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	all, _ := testListeners(Config{})
	all.options.Log = slog.New(slog.NewTextHandler(&log, nil))
	l := newListener(tcp)
	defer l.Close() //nolint:errcheck // it is only listened on
	l.conns.limit, l.full = 2, all.refused("api.tls.listen")
	in := make(chan net.Conn)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				close(in)
				return
			}
			in <- c
		}
	}()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", tcp.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	dial()
	first := <-in
	dial()
	<-in
	for range 2 {
		c := dial()
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
			t.Fatalf("a connection beyond the limit stays open: %v", err)
		}
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	dial()
	<-in
	var m dto.Metric
	if err := all.metrics.refused.Write(&m); err != nil || m.GetCounter().GetValue() != 2 {
		t.Errorf("counted %v, %v", m.GetCounter(), err)
	}
	if n := strings.Count(log.String(), "too many are open"); n != 1 {
		t.Errorf("%d lines in the log:\n%s", n, &log)
	}
}
