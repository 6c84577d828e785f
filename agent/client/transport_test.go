package client

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/keys"
)

// writeTLSFiles writes the certificate of an authority and an identity key.
func writeTLSFiles(t *testing.T, cert []byte) (ca, key string) {
	t.Helper()
	ca, key = filepath.Join(t.TempDir(), "ca.crt"), filepath.Join(t.TempDir(), "a.key")
	der, err := x509.MarshalPKCS8PrivateKey(testKey(1))
	if err != nil {
		t.Fatal(err)
	}
	for file, block := range map[string]pem.Block{ca: {Type: "CERTIFICATE", Bytes: cert}, key: {Type: "PRIVATE KEY", Bytes: der}} {
		if err := os.WriteFile(file, pem.EncodeToMemory(&block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return ca, key
}

// A host that dies says nothing, not even that its connections are closed. A watch continues with the next agent.
func TestWatchLeavesASilentHost(t *testing.T) {
	agent := newFakeAgent()
	s := httptest.NewUnstartedServer(agent.handler())
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	dying, die := mortalHost(t, strings.TrimPrefix(s.URL, "https://"))
	ca, key := writeTLSFiles(t, s.Certificate().Raw)
	c := dial(t, Target{Address: "https://" + dying, Key: key, CA: ca}, Target{Address: s.URL, Key: key, CA: ca})
	for _, e := range c.http.Transport.(*wholeAnswers).all { // else the test takes as long
		transport := e.transport.(*tlsPool).transport.Load()
		transport.ReadIdleTimeout /= 50 //nolint:staticcheck // as in newTransport
		transport.PingTimeout /= 5      //nolint:staticcheck // as in newTransport
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	agent.put("/f/before")
	var seen []string
	_ = c.Follow(ctx, &apiv1.WatchRequest{Prefixes: []string{"/f"}}, func(e *apiv1.Event) error {
		seen = append(seen, e.GetEntry().GetPath())
		switch {
		case e.GetType() == apiv1.EventType_EVENT_TYPE_SYNCED:
			die()
			agent.put("/f/after")
		case e.GetEntry().GetPath() == "/f/after":
			cancel()
		}
		return nil
	})
	if got := strings.Join(seen, " "); got != "/f/before  /f/after" {
		t.Errorf("events of %q", got)
	}
}

// mortalHost passes everything on to a server until it dies: then nothing, and no connection is closed.
func mortalHost(t *testing.T, server string) (address string, die func()) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var dead atomic.Bool
	die = func() {
		dead.Store(true)
		_ = l.Close()
	}
	t.Cleanup(die)
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(writerFunc(func(b []byte) (int, error) {
			if dead.Load() {
				return len(b), nil
			}
			return to.Write(b)
		}), from)
	}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", server)
			if err != nil {
				_ = in.Close()
				continue
			}
			t.Cleanup(func() { _, _ = in.Close(), out.Close() })
			go pass(out, in)
			go pass(in, out)
		}
	}()
	return l.Addr().String(), die
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// The agent checks the dates of the certificate by its own clock.
func TestCertificateOfAnIdentityIsValidByAnyClock(t *testing.T) {
	_, key := writeTLSFiles(t, nil)
	c, err := Target{Key: key}.certificate()
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	if leaf.NotBefore.After(time.Unix(0, 0)) || leaf.NotAfter.Before(time.Now().AddDate(100, 0, 0)) {
		t.Errorf("valid from %s to %s", leaf.NotBefore, leaf.NotAfter)
	}
}

func TestAuthorityIsReadAgain(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	other, err := keys.TimelessCertificate(testKey(2))
	if err != nil {
		t.Fatal(err)
	}
	ca, key := writeTLSFiles(t, other.Certificate[0])
	c := dial(t, Target{Address: s.URL, Key: key, CA: ca})
	connect := func() error {
		defer c.Close()
		return c.Fetch(t.Context(), "/", io.Discard)
	}
	if connect() == nil {
		t.Fatal("the client trusts another authority")
	}
	next, _ := writeTLSFiles(t, s.Certificate().Raw)
	if err := errors.Join(os.Rename(next, ca), connect()); err != nil {
		t.Errorf("with the next authority: %v", err)
	}
	if err := errors.Join(os.Remove(ca), connect()); err != nil {
		t.Errorf("while its file is missing: %v", err)
	}
}
