package certs

import (
	"path"
	"slices"
	"strings"
	"testing"

	"syncagent/crdtstore"
)

func TestDamage(t *testing.T) {
	authority := (*signed)(nil).sign(t, "authority", 3650*day, 1000*day)
	own := authority.sign(t, "www", 90*day, 80*day)
	cert, ca, key := own.certPEM(), authority.certPEM(), own.keyPEM(t)
	without := func(text string, line int) string {
		return strings.Join(slices.Delete(strings.Split(text, "\n"), line, line+1), "\n")
	}
	for name, text := range map[string]string{
		"cut off":             cert + ca[:200],
		"cut in a first line": cert + ca[:8],
		"only a beginning":    cert[:100],
		"key cut off":         key[:100],
		"glued":               strings.TrimSpace(cert) + ca,
		"glued to the key":    strings.TrimSpace(cert) + key,
		"escaped breaks":      strings.ReplaceAll(cert, "\n", `\n`),
		"a line is missing":   without(cert, 2),
		"no first line":       without(cert, 0) + ca,
	} {
		if f, ok := Read([]byte(text)); !ok || !strings.Contains(f.Fault, "damaged") {
			t.Errorf("%s: fault %q", name, f.Fault)
		}
	}
	for name, text := range map[string]string{
		"byte order mark": byteOrderMark + cert + ca,
		"CRLF":            strings.ReplaceAll(cert+ca, "\n", "\r\n"),
		"no last break":   strings.TrimSpace(cert + key),
		"with remarks":    "subject=www\n" + cert + "\n# issuer\n" + ca,
		"in JSON":         `{"key":"` + strings.ReplaceAll(key, "\n", `\n`) + `"}`,
		"in YAML":         "cert: |\n  " + strings.ReplaceAll(cert, "\n", "\n  "),
		"in a document":   "Paste it:\n-----BEGIN CERTIFICATE-----\n...\n-----END CERTIFICATE-----\n",
	} {
		if f, _ := Read([]byte(text)); f.Fault != "" {
			t.Errorf("%s: fault %q", name, f.Fault)
		}
	}
	if f, _ := Read([]byte(byteOrderMark + cert + ca)); !slices.Equal(f.names, []string{"www"}) {
		t.Errorf("names after a byte order mark: %q", f.names)
	}

	for i, c := range []struct {
		history []string
		faulty  bool
	}{
		{[]string{cert, "<html>"}, true},
		{[]string{cert, "", ""}, true},
		{[]string{key, "<html>"}, true},
		{[]string{cert, key}, true},
		{[]string{key, cert, key}, false},
		{[]string{key, cert + key}, false},
		{[]string{"text", cert}, false},
		{[]string{"text", "other"}, false},
	} {
		var versions []version
		for _, text := range c.history {
			f, _ := Read([]byte(text))
			versions = append(versions, version{File: f})
		}
		if got := replacement("", versions); (got != "") != c.faulty {
			t.Errorf("history %d: %q", i, got)
		}
	}
}

func TestBlankFilesAndNamesAtStart(t *testing.T) {
	for _, c := range []struct {
		path, value     string
		faulty, suspect bool
	}{
		{"/web/www.crt", "", true, true},
		{"/web/www.key", "\n", true, true},
		{"/web/www.pem", byteOrderMark + "\r\n", true, true},
		{"/web/www.pem", "<!DOCTYPE html>\n<title>404", true, true},
		{"/certs/example.org", "<html>", false, true},
		{"/web/example.org", "\n", false, false},
	} {
		var w Watch
		w.clear(true)
		item := crdtstore.Item{Path: c.path, Value: []byte(c.value), Size: int64(len(c.value))}
		if err := w.take(crdtstore.Event{Type: crdtstore.EventPut, Item: item}); err != nil {
			t.Fatal(err)
		}
		dir, name := path.Split(c.path)
		_, suspect := w.changed[c.path]
		if fault := w.files[dir][name].Fault; (fault != "") != c.faulty || suspect != c.suspect {
			t.Errorf("%s: fault %q, history is read: %t", c.path, fault, suspect)
		}
	}
}
