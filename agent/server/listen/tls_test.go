package listen

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// writeCert writes a certificate that signs itself, and its key, and returns it. Several in one file stand side by side.
func writeCert(t *testing.T, name string, valid time.Duration, certFile, keyFile string) *x509.Certificate {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := keys.Template(name, valid)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: der}, keyFile: {Type: keys.Block, Bytes: private}} {
		f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err == nil {
			err = errors.Join(pem.Encode(f, block), f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// A certificate that ends while its bearer is connected ends the connection.
func TestCertificateEndsWhileConnected(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	cert := writeCert(t, "reader", time.Hour, filepath.Join(dir, "crt"), filepath.Join(dir, "key"))
	f, err := acl.Parse([]byte("syncagent-policy 1\nidentity reader " + record.PublicKey(cert.PublicKey.(ed25519.PublicKey)).String() + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	policy := acl.CompileFile(record.NetworkID{}, f)
	l := newListeners(Options{Policy: func() *acl.Policy { return policy }})
	l.rules.Store(&access.LocalRules{})
	auth := l.auth
	auth.now = func() time.Time { return now }
	auth.files.Store(&tlsFiles{})
	ours, theirs := net.Pipe()
	c := &conn{Conn: ours}
	if err := c.setIdentity(func() (*access.Caller, error) { return auth.identify(&access.Chain{Certs: []*x509.Certificate{cert}}) }); err != nil {
		t.Fatal(err)
	}
	c.recheck()
	_ = theirs.SetReadDeadline(time.Now())
	if _, err := theirs.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Fatalf("before its end: %v", err)
	}
	now = now.Add(2 * time.Hour)
	c.recheck()
	_ = theirs.SetReadDeadline(time.Time{})
	if _, err := theirs.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("after its end: %v", err)
	}
}

// The end of a certificate is announced two weeks before, by an alarm and as a metric.
func TestExpiryIsAnnounced(t *testing.T) {
	const life = 30 * 24 * time.Hour
	dir := t.TempDir()
	c := TLS{"127.0.0.1:0", filepath.Join(dir, "crt"), filepath.Join(dir, "key"), filepath.Join(dir, "ca")}
	writeCert(t, "server", life, c.Cert, c.Key)
	writeCert(t, "ca", life, c.ClientCA, filepath.Join(dir, "ca.key"))
	l, raised := testListeners(Config{TLS: c})
	if err := l.auth.refresh(); err != nil {
		t.Fatal(err)
	}
	left := func() float64 {
		t.Helper()
		var m dto.Metric
		if err := l.metrics.expiry.WithLabelValues("api.tls.cert").Write(&m); err != nil {
			t.Fatal(err)
		}
		return m.GetGauge().GetValue()
	}
	if list := raised.list(); len(list) != 0 || left() < (life-time.Hour).Seconds() {
		t.Errorf("long before: %q, %g s left", list, left())
	}
	both := []string{"tls-ends api.tls.cert", "tls-ends api.tls.client_ca"}
	l.reportExpiry(time.Now().Add(life - expirySoon))
	if list := raised.list(); !slices.Equal(list, both) {
		t.Errorf("two weeks before: %q", list)
	}
	l.reportExpiry(time.Now().Add(life + time.Minute))
	if list := raised.list(); !slices.Equal(list, both) || left() > 0 {
		t.Errorf("after it: %q, %g s left", list, left())
	}

	// An authority that has its next one beside it may end.
	writeCert(t, "ca", 3*life, c.ClientCA, filepath.Join(dir, "next.key"))
	l.reportExpiry(time.Now().Add(life))
	if list := raised.list(); !slices.Equal(list, both[:1]) {
		t.Errorf("with the next authority: %q", list)
	}
}

// A port that anybody reaches can refuse clients as often as they like without filling the log.
func TestRefusedClientsDoNotFillTheLog(t *testing.T) {
	var log bytes.Buffer
	auth := &tlsAuth{options: Options{Log: slog.New(slog.NewTextHandler(&log, nil)), Policy: func() *acl.Policy { return nil }}, now: time.Now}
	auth.files.Store(&tlsFiles{})
	config := auth.config()
	pipe, _ := net.Pipe()
	const attempts = 100
	for range attempts {
		c, err := config.GetConfigForClient(&tls.ClientHelloInfo{Conn: &conn{Conn: pipe}})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{keys.Template("stranger", time.Hour)}}); err == nil {
			t.Fatal("a stranger is let in")
		}
	}
	if n := strings.Count(log.String(), "api client refused"); n == 0 || n > attempts/2 {
		t.Errorf("%d lines in the log for %d attempts:\n%s", n, attempts, &log)
	}
}

// The hint for a key that is missing is not to change its mode.
func TestHintOfAMissingKey(t *testing.T) {
	_, err := readTLS(TLS{Cert: "none.crt", Key: filepath.Join(t.TempDir(), "none.key")})
	if e := api.ErrorOf(err); e == nil || !strings.Contains(e.Hint, "syncagent cert server") {
		t.Errorf("%+v", e)
	}
}

// Other hosts are given a name that the certificate holds for, and none that means themselves.
func TestURLOfListener(t *testing.T) {
	ips := func(list ...string) (out []net.IP) {
		for _, ip := range list {
			out = append(out, net.ParseIP(ip))
		}
		return out
	}
	own := ips("127.0.0.1", "10.0.0.5", "::1", "fd00::5")
	for _, test := range []struct {
		listen string
		names  []string
		ips    []net.IP
		want   string
	}{
		{"[::]:7426", []string{"web1.example.com", "localhost"}, own, "https://web1.example.com:7426"},
		{"0.0.0.0:7426", []string{"localhost", "*.example.com"}, own, "https://10.0.0.5:7426"},
		{"[fd00::5]:7426", []string{"web1"}, own, "https://[fd00::5]:7426"},
		{"10.0.0.6:7426", []string{"web1"}, own, "https://web1:7426"},
		{"0.0.0.0:7426", []string{"localhost"}, own[:1], ""},
	} {
		if got := urlOf(test.listen, &x509.Certificate{DNSNames: test.names, IPAddresses: test.ips}); got != test.want {
			t.Errorf("%s with %s %s: %q, want %q", test.listen, test.names, test.ips, got, test.want)
		}
	}
}
