package api

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"testing"
)

func TestHintFitsWhyNoAgentWasReached(t *testing.T) {
	for hint, err := range map[string]error{
		"the clock":    &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}},
		"--ca":         &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}},
		"too many":     &net.OpError{Op: "write", Net: "unix", Addr: &net.UnixAddr{Name: ".s1829"}, Err: net.ErrClosed},
		"name servers": &net.OpError{Op: "dial", Err: &net.DNSError{Name: "web1", Err: "no such host"}},
	} {
		if e := ErrorOf(err); e.Code != CodeUnreachable || !strings.Contains(e.Hint, hint) {
			t.Errorf("%v: code %s and hint %q, want one with %q", err, e.Code, e.Hint, hint)
		}
	}
}
