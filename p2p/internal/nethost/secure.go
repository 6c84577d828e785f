package nethost

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"time"

	libp2ptls "github.com/libp2p/go-libp2p/p2p/security/tls"
)

// timeless returns the option for a certificate that is valid whatever a clock says. QUIC needs a certificate, but it only carries the
// host's key, and the policy decides whether that key counts. The library's own certificate is valid from an hour before the start of
// the process, which cuts off every host whose clock is wrong by more.
func timeless() libp2ptls.IdentityOption {
	return libp2ptls.WithCertTemplate(&x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{SerialNumber: rand.Text()},
		NotBefore:    time.Date(1950, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // "no expiry" in RFC 5280
	})
}
