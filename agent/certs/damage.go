package certs

import (
	"bytes"
	"cmp"
	"encoding/asn1"
	"encoding/pem"
	"path"
	"slices"
	"strings"

	"syncagent/internal/text/lazyregexp"
)

// A file is damaged if it has the lines that frame a certificate or key, but no whole block between them. A file that has lost even
// those lines is recognised by its history.

const byteOrderMark = "\ufeff"

// kind is what a value is meant to be. A file with both counts as a certificate.
type kind string

const (
	kindCertificate kind = "certificate"
	kindKey         kind = "private key"
)

const blockTypes = `(CERTIFICATE|(?:[A-Z]+ )?PRIVATE KEY)`

var (
	blockType = lazyregexp.New(`^` + blockTypes + `$`)
	// frame matches the first or last line of a block. Those that are quoted or indented belong to a file of another format.
	frame = lazyregexp.New(`(?m)^-----(?:BEGIN|END) ` + blockTypes + `-----`)
)

// kindOf returns what a text has been meant to be, or nothing if it is no PEM file. A script or document may quote a part of a block, so a
// text counts only if it begins like a PEM file or has a whole block.
func kindOf(text []byte, whole int) (k kind) {
	if whole == 0 && !bytes.HasPrefix(bytes.TrimSpace(text), []byte("-----BEGIN ")) {
		return ""
	}
	for _, match := range frame().FindAllSubmatch(text, -1) {
		if string(match[1]) == "CERTIFICATE" {
			return kindCertificate
		}
		k = kindKey
	}
	return k
}

// intact reports whether a block is a certificate or key with all its bytes. It asks less than a parser, since servers take some
// certificates that Go refuses.
func intact(block *pem.Block) bool {
	if !blockType().MatchString(block.Type) {
		return false
	}
	if len(block.Headers) > 0 || block.Type == "OPENSSH PRIVATE KEY" { // encrypted, or no ASN.1
		return true
	}
	rest, err := asn1.Unmarshal(block.Bytes, &asn1.RawValue{})
	return err == nil && len(rest) == 0
}

// damage says what is wrong with a PEM file that has this number of intact blocks, or nothing.
func damage(text []byte, whole int) string {
	lastLine := string(text[bytes.LastIndexByte(text, '\n')+1:])
	cutInFrame := strings.HasPrefix(lastLine, "-") && strings.HasPrefix("-----BEGIN ", lastLine[:min(len(lastLine), len("-----BEGIN "))])
	switch {
	case bytes.Contains(text, []byte("----------BEGIN ")):
		return "it is damaged: the line break between two blocks is missing"
	case cutInFrame, len(frame().FindAllIndex(text, -1)) != 2*whole:
		return "it is damaged: a block is cut off, or has lost lines or line breaks"
	}
	return ""
}

// homes are the usual names of directories with certificates and keys.
var homes = strings.Fields("cert certs certificates ssl tls pki acme letsencrypt")

// namedLikePEM reports whether the name of a file, or of a directory above it, suggests a certificate or key.
func namedLikePEM(dir, name string) bool {
	for segment := range strings.SplitSeq(dir, "/") {
		if slices.Contains(homes, segment) {
			return true
		}
	}
	return slices.ContainsFunc(word().FindAllString(strings.ToLower(name), -1), func(w string) bool { return slices.Contains(roles, w) })
}

// blank reports whether a value has nothing but white space, as echo makes of an unset variable.
func blank(value []byte) bool {
	return len(bytes.TrimSpace(bytes.TrimPrefix(value, []byte(byteOrderMark)))) == 0
}

// webPage matches the beginning of an error page that a download has saved.
var webPage = lazyregexp.New(`(?i)^\s*<(?:!doctype html|html)`)

// faultByName returns the fault of a value that cannot be what its name says, whatever the path had before. Kubernetes leaves ca.crt empty
// if there is no authority to name.
func faultByName(name string, value []byte) string {
	switch {
	case !slices.Contains([]string{".pem", ".crt", ".cer", ".cert", ".key"}, path.Ext(name)):
		return ""
	case blank(value) && name != "ca.crt":
		return "it is empty"
	case webPage().Match(value):
		return "it is a web page"
	}
	return ""
}

// replacement returns the kind of file that a path is meant to hold, if its newest version is something else. Otherwise it returns "".
// The versions come oldest first. If meant is not known, the oldest PEM file among them decides it, so a repair is no replacement.
func replacement(meant kind, versions []version) kind {
	for _, v := range versions {
		meant = cmp.Or(meant, v.kind)
	}
	if len(versions) == 0 {
		return ""
	}
	last := versions[len(versions)-1]
	hasKey := len(last.private) > 0
	if last.kind == meant || (meant == kindKey && hasKey) {
		return ""
	}
	return meant
}

// replacedFault returns the fault of a value that stands in place of a file of this kind.
func replacedFault(k kind) string {
	return "it replaced a " + string(k) + ", and has none; if that is intended, delete the path and put the value again"
}
