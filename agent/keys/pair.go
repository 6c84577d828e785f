package keys

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/text/secret"
	"syncagent/internal/text/shell"
	"syncagent/internal/text/usertext"
)

// Pair reads a certificate, with those that lead to its authority, and its key. Both files may be PEM or DER, and the
// certificate of the key need not be the first. The error names the file that is invalid, and quotes nothing of it.
func Pair(certFile, keyFile string) (pair tls.Certificate, err error) {
	given, err := readPEM(certFile, "CERTIFICATE")
	if err != nil {
		return pair, err
	}
	certs := slices.DeleteFunc(slices.Clone(given), func(b *pem.Block) bool { return b.Type != "CERTIFICATE" })
	if len(certs) == 0 {
		return pair, missing(certFile, "certificate", given)
	}
	key, err := readPEM(keyFile, "PRIVATE KEY")
	if err != nil {
		return pair, err
	}
	i := slices.IndexFunc(key, func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	switch {
	case i < 0:
		return pair, missing(keyFile, "private key", key)
	case locked(key[i]):
		return pair, fmt.Errorf("%s has %w", keyFile, errPassphrase)
	}
	pair, err = tls.X509KeyPair(encode(certs...), encode(key[i]))
	if err == nil {
		return pair, nil
	}
	for j, c := range certs {
		if first, failed := tls.X509KeyPair(encode(c), encode(key[i])); failed == nil {
			first.Certificate = append(first.Certificate, chain(first.Leaf, slices.Delete(certs, j, j+1))...)
			return first, nil
		}
	}
	if strings.Contains(err.Error(), "does not match") {
		err = fmt.Errorf("%s is not the key of a certificate in %s", keyFile, certFile)
	}
	return pair, err
}

// chain puts certificates in the order in which each signed the one before, beginning with that which signed c. Others follow.
func chain(c *x509.Certificate, others []*pem.Block) (ordered [][]byte) {
	for i := 0; i < len(others); i++ {
		above, err := x509.ParseCertificate(others[i].Bytes)
		if err == nil && bytes.Equal(above.RawSubject, c.RawIssuer) {
			ordered, others = append(ordered, others[i].Bytes), slices.Delete(others, i, i+1)
			c, i = above, -1 // look at all others again
		}
	}
	for _, o := range others {
		ordered = append(ordered, o.Bytes)
	}
	return ordered
}

// Certificates reads the certificates in a file, one at least, in PEM or DER form. Some that crypto/x509 cannot read are left
// out, as large lists of authorities have them.
func Certificates(file string) (certs []*x509.Certificate, err error) {
	blocks, err := readPEM(file, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		if c, err := x509.ParseCertificate(b.Bytes); err == nil && b.Type == "CERTIFICATE" {
			certs = append(certs, c)
		}
	}
	if len(certs) == 0 {
		return nil, missing(file, "certificate", blocks)
	}
	return certs, nil
}

// readPEM returns the PEM blocks of a file. One in DER form counts as a block of the wanted type.
func readPEM(file, want string) (blocks []*pem.Block, err error) {
	if err := secret.CheckFileName(file); err != nil {
		return nil, err
	}
	text, _, err := read(file, maxPEMBytes)
	if err != nil {
		return nil, err
	}
	if len(text) > 1 && text[0] == 0x30 && text[1] >= 0x80 { // a long ASN.1 sequence; as text it would begin with 0
		if isPKCS12(text) {
			return nil, fmt.Errorf("%s is a PKCS#12 file: write certificate and key to files of their own, with openssl pkcs12 -in %s -nodes", file, shell.Quote(file))
		}
		return []*pem.Block{{Type: want, Bytes: text}}, nil
	}
	return decodeAll(usertext.Clean(text)), nil
}

// decodeAll returns the PEM blocks of a text.
func decodeAll(text []byte) (blocks []*pem.Block) {
	rest := bytes.ReplaceAll(text, []byte("----------BEGIN "), []byte("-----\n-----BEGIN ")) // joined files, one without a line end
	for {
		var b *pem.Block
		b, rest = pem.Decode(rest)
		if b == nil {
			return blocks
		}
		blocks = append(blocks, b)
	}
}

// isPKCS12 reports whether a DER file has the object identifier of PKCS#7 data near its begin, as .p12 and .pfx files do.
func isPKCS12(der []byte) bool {
	return bytes.Contains(der[:min(len(der), 40)], []byte{0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x01})
}

// locked reports whether a key is encrypted, in either of the two forms of openssl.
func locked(b *pem.Block) bool {
	return strings.HasPrefix(b.Type, "ENCRYPTED") || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED")
}

// missing says that a file has not what was wanted, and what it has.
func missing(file, want string, blocks []*pem.Block) error {
	if len(blocks) == 0 || strings.HasSuffix(blocks[0].Type, strings.ToUpper(want)) {
		return fmt.Errorf("%s holds no %s in PEM form", file, want)
	}
	return fmt.Errorf("%s holds no %s, but a %s", file, want, strings.ToLower(blocks[0].Type))
}

func encode(blocks ...*pem.Block) (text []byte) {
	for _, b := range blocks {
		text = append(text, pem.EncodeToMemory(b)...)
	}
	return text
}
