package template

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
	return name
}

func renderFile(t *testing.T, from string, functions Functions) (string, error) {
	text, err := NewSource(newFakeStore(), Options{Path: "/out/file", From: from, Template: Template{Functions: functions}}).Render(t.Context())
	return string(text), err
}

func TestTemplatesThatOthersCanChangeDoNotReadTheHost(t *testing.T) {
	asRoot := func(t *testing.T, err error) {
		if os.Geteuid() != 0 {
			t.Skip("only root can give files away")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	const mirrored, pushed = `# {"id":"1","prefix":"/t"}`, `# {"id":"1","prefix":"/t","push":true}`
	for _, tc := range []struct {
		name, want string // want: part of the error; empty: it may read the host
		prepare    func(t *testing.T, dir, file string)
	}{
		{"of the operator", "", func(*testing.T, string, string) {}},
		{"published by a mirror", "", func(t *testing.T, dir, _ string) { writeFile(t, dir+"/.syncagent-mirror", pushed) }},
		{"in a mirror", "through a mirror", func(t *testing.T, dir, _ string) { writeFile(t, dir+"/.syncagent-mirror", mirrored) }},
		{"a link into a mirror", "through a mirror", func(t *testing.T, dir, file string) {
			behind := filepath.Dir(writeFile(t, t.TempDir()+"/.syncagent-mirror", mirrored)) + "/t"
			if err := errors.Join(os.Rename(file, behind), os.Symlink(behind, file)); err != nil {
				t.Fatal(err)
			}
		}},
		{"rendered by another template", "through a mirror", func(t *testing.T, _, file string) {
			text, _ := os.ReadFile(file)
			first := writeFile(t, t.TempDir()+"/first", string(text))
			source := NewSource(newFakeStore(), Options{Path: file, From: first, Template: Template{LeftDelim: "<<", RightDelim: ">>"}})
			m, err := mirror.New(source, mirror.Options{Prefix: filepath.Dir(file), Dir: filepath.Dir(file), File: filepath.Base(file), StateDir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			if err := m.Once(t.Context()); err != nil {
				t.Fatal(err)
			}
		}},
		{"writable by all", "any user can write", func(_ *testing.T, _, file string) { _ = os.Chmod(file, 0o666) }},
		{"of another user", "user 1234 owns", func(t *testing.T, _, file string) { asRoot(t, os.Chown(file, 1234, -1)) }},
		{"below a directory of another user", "user 1234 owns", func(t *testing.T, dir, _ string) { asRoot(t, os.Chown(dir, 1234, -1)) }},
	} {
		secret := writeFile(t, t.TempDir()+"/secret", "hunter2")
		for call, functions := range map[string]Functions{`file "` + secret + `"`: Consul, `env "HOME"`: Consul, `getenv "HOME"`: Confd, `fileExists "/"`: Confd} {
			t.Run(tc.name, func(t *testing.T) {
				dir := t.TempDir()
				file := writeFile(t, dir+"/below/t", "{{ "+call+" }}")
				tc.prepare(t, dir, file)
				_, err := renderFile(t, file, functions)
				if (err == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(err), tc.want) {
					t.Errorf("%s: got %v, want %q", call, err, tc.want)
				}
			})
		}
	}
}

func TestIncludedTemplateOfAMirrorDoesNotReadTheHost(t *testing.T) {
	for name, part := range map[string]string{"at once": `{{ getenv "HOME" }}`, "later": `{{ define "later" }}{{ getenv "HOME" }}{{ end }}`} {
		dir := t.TempDir()
		writeFile(t, dir+"/parts/.syncagent-mirror", "")
		writeFile(t, dir+"/parts/p", part)
		main := writeFile(t, dir+"/main", `{{ define "later" }}-{{ end }}{{ include "parts/p" }}{{ template "later" }}`)
		if got, err := renderFile(t, main, Confd); !strings.Contains(fmt.Sprint(err), "through a mirror") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestTemplatesFollowNoLinkOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	dir := t.TempDir()
	writeFile(t, dir+"/etc/secret", "hunter2")
	link := dir + "/app"
	if err := errors.Join(os.Symlink("etc", link), os.Lchown(link, 1234, -1)); err != nil {
		t.Fatal(err)
	}
	_, asSource := renderFile(t, link+"/secret", Consul)
	_, asFile := renderFile(t, writeFile(t, dir+"/t", `{{ file "`+link+`/secret" }}`), Consul)
	version := record.Version{HLC: 1, Write: record.ID{1}}
	if err := remember(dir+"/etc/used", map[string]record.Version{"/a": version}); err != nil || len(remembered(dir+"/etc/used")) != 1 {
		t.Fatalf("nothing is remembered: %v", err)
	}
	if len(remembered(link+"/used")) > 0 {
		t.Error("the state is read behind the link")
	}
	_, asDestination := Behind(link + "/secret")
	for use, err := range map[string]error{"source": asSource, "file": asFile, "destination": asDestination} {
		if !strings.Contains(fmt.Sprint(err), "user 1234 could lead it anywhere") {
			t.Errorf("as %s: %v", use, err)
		}
	}
}

func TestMemoryHoldsAnyPath(t *testing.T) {
	file := t.TempDir() + "/used"
	for _, want := range []map[string]record.Version{{`/a"b\`: {HLC: 1}, "/ü <&>": {HLC: 2, Index: 0x10}, "/c": {HLC: 3, Index: 0x100}}, {}} {
		if err := remember(file, want); err != nil {
			t.Fatal(err)
		}
		if got := remembered(file); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
