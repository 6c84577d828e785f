package listen

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"syncagent/agent/server/access"
)

// withCredential returns listeners that give out a value for every name.
func withCredential(size int64, value func() io.Reader) *Listeners {
	l, _ := testListeners(Config{})
	l.options.Credential = func(*access.Caller, string) (io.ReadCloser, int64, error) { return io.NopCloser(value()), size, nil }
	return l
}

func systemdAddress() *net.UnixAddr {
	return &net.UnixAddr{Name: fmt.Sprintf("@%x/unit/shop.service/password", rand.Text()), Net: "unix"}
}

func TestCredentialComesThroughAFullSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	options := withCredential(6, func() io.Reader { return strings.NewReader("s3cret") }).options
	options.Registerer = nil
	l, err := Open(Config{Socket: Socket{Path: path, Mode: 0o600}}, options)
	if err != nil {
		t.Fatal(err)
	}
	l.socket.conns.limit = 0
	var accepting sync.WaitGroup
	accepting.Go(func() { _, _ = l.socket.Accept() })
	defer l.Close()
	defer accepting.Wait()
	defer l.socket.Close()
	c, err := net.DialUnix("unix", systemdAddress(), &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got, err := io.ReadAll(c); string(got) != "s3cret" {
		t.Errorf("the service starts with %.20q, %v", got, err)
	}
}

// systemdConn is the agent's end of a connection from systemd.
type systemdConn struct{ net.Conn }

func (systemdConn) RemoteAddr() net.Addr { return systemdAddress() }

// ask connects as systemd does, and returns its end.
func ask(l *Listeners) net.Conn {
	ours, theirs := net.Pipe()
	l.serveCredential(&conn{Conn: systemdConn{ours}, owner: owner{privileged: true}, caller: access.AsAgent("root")})
	return theirs
}

func TestCredentialIsWholeOrRefused(t *testing.T) {
	for _, c := range []struct {
		name  string
		value io.Reader
		late  time.Duration // until systemd reads
		whole bool
	}{
		{"systemd is slow", strings.NewReader("s3cret"), time.Hour, true},
		{"the value ends early", strings.NewReader("s3c"), 0, false},
		{"the store fails half-way", io.MultiReader(strings.NewReader("s3c"), iotest.ErrReader(errors.New("disk"))), 0, false},
		{"systemd is slow to read a refusal", strings.NewReader(""), time.Hour, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			systemd := ask(withCredential(6, func() io.Reader { return c.value }))
			time.Sleep(c.late)
			got, _ := io.ReadAll(systemd)
			if c.whole && string(got) != "s3cret" || !c.whole && len(got) <= maxCredential {
				t.Errorf("%s: systemd gets %d bytes", c.name, len(got))
			}
		})
	}
}

func TestStopWaitsForCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := withCredential(6, func() io.Reader { return strings.NewReader("s3cret") })
		l.socket = nil
		systemd, closed := ask(l), make(chan struct{})
		go func() { l.Close(); close(closed) }()
		synctest.Wait()
		select {
		case <-closed:
			t.Error("the agent ends before systemd has its credential")
		default:
		}
		_, _ = io.ReadAll(systemd)
		<-closed
	})
}
