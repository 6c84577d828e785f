package convert

import (
	"archive/tar"
	"bytes"
	"regexp"
	"strings"

	"syncagent/internal/text/lazyregexp"
)

// putWhole is what to do with a file that is one value.
const putWhole = "to write the file as one value, use `syncagent put PATH @FILE`"

// A pipe has no mode that would keep its values private, so each hint for secrets names one.
const (
	importSecrets = " | syncagent import - PREFIX --format FORMAT --mode 0600"
	otherSecrets  = "\nthe format is yaml for YAML and JSON, env for lines NAME=VALUE, and tar for an archive"
	decryptSOPS   = "decrypt it first: sops -d FILE" + importSecrets
	forSecrets    = "; for secrets from a pipe, add --mode 0600 too"
)

// sopsFor is decryptSOPS for a known format.
func sopsFor(format string) string { return strings.Replace(decryptSOPS, "FORMAT", format, 1) }

// otherFormats are what files in other formats begin with, and the way to import them.
var otherFormats = []struct{ mark, what, hint string }{
	{"\xfd7zXZ\x00", "compressed by xz", "unpack it first: xz -dc FILE | syncagent import - PREFIX"},
	{"\x04\x22\x4d\x18", "compressed by lz4", "unpack it first: lz4 -dc FILE | syncagent import - PREFIX"},
	{"LZIP", "compressed by lzip", "unpack it first: lzip -dc FILE | syncagent import - PREFIX"},
	{"\x1f\x9d", "compressed by compress", "unpack it first: zcat FILE | syncagent import - PREFIX"},
	{"PK\x03\x04", "a zip archive", "unpack it first: unzip -d DIR FILE, then syncagent import DIR PREFIX"},
	{"7z\xbc\xaf\x27\x1c", "a 7-Zip archive", "unpack it first: 7z x -oDIR FILE, then syncagent import DIR PREFIX"},
	{"Rar!\x1a\x07", "a RAR archive", "unpack it first: unrar x FILE DIR/, then syncagent import DIR PREFIX"},
	{"070701", "a cpio archive", "unpack it first: (mkdir DIR && cd DIR && cpio -id) < FILE, then syncagent import DIR PREFIX"},
	{"$ANSIBLE_VAULT;", "encrypted by Ansible Vault", "decrypt it first: ansible-vault view FILE" + importSecrets},
	{"age-encryption.org/", "encrypted by age", "decrypt it first: age -d -i KEY FILE" + importSecrets + otherSecrets + "\nfor a backup of an agent: syncagent export / - --backup FILE --identity KEY | syncagent import - PREFIX"},
	{"-----BEGIN AGE ENCRYPTED FILE-----", "encrypted by age", "decrypt it first: age -d -i KEY FILE" + importSecrets + otherSecrets},
	{"-----BEGIN PGP MESSAGE-----", "encrypted by PGP", "decrypt it first: gpg -d FILE" + importSecrets + otherSecrets},
	{"syncagent backup ", "a backup of an agent", "to import its values: syncagent export / - --backup FILE | syncagent import - PREFIX"},
}

// foreign returns an error for an input that no format reads, whatever the user says that it is.
func foreign(head []byte) error {
	for _, f := range otherFormats {
		if bytes.HasPrefix(head, []byte(f.mark)) {
			return errorf("it is %s", f.what).WithHint("%s", f.hint)
		}
	}
	if len(head) > 20 && string(head[16:20]) == "\xed\xda\x0c\xed" {
		return errorf("it is a snapshot of etcd").WithHint("export the values: etcdctl get --prefix / -w json | syncagent import - PREFIX")
	}
	t := tar.NewReader(bytes.NewReader(head))
	if first, err := t.Next(); err == nil && first.Name == "meta.json" {
		if second, err := t.Next(); err == nil && second.Name == "state.bin" {
			return errorf("it is a snapshot of Consul").WithHint("export the values: consul kv export | syncagent import - PREFIX")
		}
	}
	return nil
}

// similarTexts are texts that somebody may take for an import, and the way to import them. The first that matches counts.
var similarTexts = []struct {
	is         func() *regexp.Regexp
	what, hint string
}{
	{lazyregexp.New(`(?m)^sops_mac=ENC\[|^[\w.-]+=ENC\[AES256_GCM,`), "it is encrypted by SOPS", sopsFor("env")},
	{lazyregexp.New(`ENC\[AES256_GCM,`), "it is encrypted by SOPS", decryptSOPS},
	{lazyregexp.New(`^\{[^{]*"action"(?s:.*)"node"`), "it is a response of etcd's old API, version 2", "extract its values: " +
		`jq -c '.. | objects | select(has("key") and has("value")) | {op: "put", path: .key, value}' FILE | syncagent import - PREFIX`},
	{lazyregexp.New(`^\{`), "it is a JSON object, but neither a response of etcd nor an export",
		putWhole + "\nto write a value for each name, add --format yaml, which reads JSON too" + forSecrets},
	{lazyregexp.New(`(?m)^\s*(template|exec)\s*\{\s*$(?s:.*)^\s*(source|contents|destination|command)\s*=`), "it configures consul-template",
		"to use its templates with syncagent: syncagent render --from-config FILE\n" + putWhole},
	{lazyregexp.New(`(?m)^\[template\]\s*$(?s:.*)^\s*(src|dest)\s*=`), "it is a template resource of confd",
		"to use its template with syncagent: syncagent render --from-config FILE\n" + putWhole},
	{lazyregexp.New(`^(export\s+)?[A-Za-z_][\w.-]*=\S*`), "it has lines NAME=VALUE, which can be one value or many",
		"to write a value for each name, add --format env" + forSecrets + "\n" + putWhole},
	{lazyregexp.New(`^(---\s+)?["']?[A-Za-z_/][\w./-]*["']?:(\s|$)`), "it is YAML, which can be one value or many",
		"to write a value for each name, add --format yaml" + forSecrets + "\n" + putWhole},
	{lazyregexp.New(`^"?/?[\w./-]+"?[,;\t][^\n]*\n"?/?[\w./-]+"?[,;\t]`), "it looks like CSV",
		"to write a value for each line with a path and a value:\n" +
			`python3 -c 'import csv, json, sys; [print(json.dumps({"op": "put", "path": r[0], "value": r[1]})) for r in csv.reader(sys.stdin)]' < FILE | syncagent import - PREFIX` +
			"\n" + putWhole},
}

// comments are the lines before the first that says what a text is.
var comments = lazyregexp.New(`^(\s*(#|//)[^\n]*(\n|$)|\s+)*`)

// unknown returns the error for an input whose format is not recognised.
func unknown(s *start) error {
	if len(s.text) == 0 {
		return errEmpty
	}
	text := s.text[len(comments().Find(s.text)):]
	for _, l := range similarTexts {
		if l.is().Match(text) {
			return errorf("%s", l.what).WithHint("%s", l.hint)
		}
	}
	what := "it is no archive, and no export of syncagent or another store"
	if bytes.IndexByte(s.text, 0) >= 0 {
		what += "; if it is text, save it as UTF-8"
	}
	return errorf("%s", what).
		WithHint(putWhole + "\nfrom another store, import what one of these writes: " +
			"`etcdctl get --prefix / -w json`, `consul kv export`, `kubectl get secret -o json`, `vault kv get -format=json NAME`")
}

var errEmpty = errorf("it is empty").WithHint("the command that writes the input may have failed")
