// Package certs makes certificates for the API, and finds certificates among values that expire soon, have lost names, or that no server can use.
// It also finds revocation lists that expire.
//
// An Authority signs certificates of servers and clients, for those who have no other authority. No file is ever replaced.
//
// Read takes what counts out of a PEM file, faults compares the files of one directory, and lossOf the versions of one path: all are
// pure. A Watch follows the values that files of this host show, and keeps the alarms about them. It holds no private key: of each
// file it remembers dates, names and hashes of public keys.
package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"path"
	"slices"
	"strings"
	"time"

	"syncagent/internal/text/lazyregexp"
)

const (
	// soon is how long before its end a certificate needs the next one. Of a short life a quarter is enough: ACME clients
	// renew after two thirds.
	soon = 14 * 24 * time.Hour
	// maxText is the size of the largest value that is read. Lists of all public authorities are smaller.
	maxText = 256 << 10
)

// File is what counts of a PEM file.
type File struct {
	Ends  time.Time // of its certificates; zero: it has none
	Soon  time.Time // from then on, the next one is late
	Fault string    // why a server cannot use them

	kind      kind              // empty: it is no PEM file
	shown     keyID             // of the first certificate, which a server shows
	authority bool              // the first certificate may sign others
	private   []keyID           // of the private keys
	names     []string          // that it is valid for, sorted
	sum       [sha256.Size]byte // of the first certificate
	crls      crls              // they give a file no kind
}

// keyID is the hash of a public key. It is zero for none.
type keyID [sha256.Size]byte

// Read returns what a value has in PEM form. It returns false if that is neither a certificate nor a private key, not even a damaged one.
func Read(text []byte) (f File, ok bool) {
	if len(text) > maxText || !bytes.Contains(text, []byte("-----BEGIN ")) {
		return f, false
	}
	text = bytes.ReplaceAll(text, []byte(byteOrderMark), nil)
	var certs []*x509.Certificate
	whole := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if intact(block) {
			whole++
		}
		if block.Type == "X509 CRL" {
			f.crls = f.crls.with(block.Bytes)
		} else if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			if id := privateID(block.Bytes); id != (keyID{}) {
				f.private = append(f.private, id)
			}
		} else if block.Type == "CERTIFICATE" {
			if c := parse(block.Bytes); c != nil {
				certs = append(certs, c)
			}
		}
	}
	if len(certs) > 0 {
		f.Fault = brokenChain(certs)
		f.shown, f.authority = publicID(certs[0].PublicKey), certs[0].IsCA
		f.names, f.sum = namesOf(certs), sha256.Sum256(certs[0].Raw)
		last := decisive(certs)
		f.Ends = last.NotAfter
		f.Soon = f.Ends.Add(-min(soon, f.Ends.Sub(last.NotBefore)/4))
	}
	f.kind = kindOf(text, whole)
	if f.kind != "" {
		f.Fault = cmp.Or(damage(text, whole), f.Fault)
	}
	return f, f.kind != ""
}

func publicID(key crypto.PublicKey) (id keyID) {
	if der, err := x509.MarshalPKIXPublicKey(key); err == nil {
		id = sha256.Sum256(der)
	}
	return id
}

// privateID returns the hash of the public key that belongs to a private one, zero if that cannot be read or needs a passphrase.
func privateID(der []byte) keyID {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		key, err = x509.ParseECPrivateKey(der)
	}
	if err != nil {
		key, err = x509.ParsePKCS1PrivateKey(der)
	}
	if signer, ok := key.(crypto.Signer); ok && err == nil {
		return publicID(signer.Public())
	}
	return keyID{}
}

// faults says, by name, why files of one directory cannot be used. A key without its certificate is a fault only of certificates that
// it is named after: a directory may also hold another party's certificate, and keys for other uses.
func faults(dir map[string]File) map[string]string {
	found := map[string]string{}
	shown, private := map[keyID]bool{}, map[keyID]bool{}
	for name, f := range dir {
		if f.Fault != "" {
			found[name] = f.Fault
		}
		for _, id := range f.private {
			private[id] = true
		}
		shown[f.shown] = true
	}
	byStem, keyless := map[string][]string{}, map[string][]string{} // keyless is by subject
	for name, f := range dir {
		if f.shown == (keyID{}) {
			continue
		}
		byStem[stem(name)] = append(byStem[stem(name)], name)
		if private[f.shown] || f.authority && len(f.names) == 0 {
			continue
		}
		keyless[subject(name)] = append(keyless[subject(name)], name)
		for _, host := range f.names {
			if strings.Contains(host, ".") { // acme.sh has fullchain.cer and www.example.com.key
				keyless[subject(host)] = append(keyless[subject(host)], name)
			}
		}
	}
	for name, f := range dir {
		if !slices.ContainsFunc(f.private, func(id keyID) bool { return !shown[id] }) {
			continue
		}
		others := byStem[stem(name)]
		if len(others) == 0 {
			others = keyless[subject(name)]
		}
		for _, other := range others {
			found[other] = "the private key in " + name + " belongs to another certificate"
		}
	}
	return found
}

func stem(name string) string { return strings.TrimSuffix(name, path.Ext(name)) }

var (
	word = lazyregexp.New(`\pL+|\d+`)
	// roles are the words in names of files that say what a file is, and not whose.
	roles = strings.Fields("key privkey privatekey private priv cert certificate crt cer fullchain full chain chained bundle public pem tls ssl server")
)

// subject returns the name of a file without its role: "www" for www-key.pem and www.crt, and "" for privkey.pem and fullchain.pem.
func subject(name string) string {
	words := word().FindAllString(strings.ToLower(name), -1)
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return slices.Contains(roles, w) }), " ")
}
