package unit

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"syncagent/agent/config"
)

// newHost gives the test its own files, and a systemctl that prints what systemctl.out has.
func newHost(t *testing.T) {
	t.Helper()
	old := Files
	t.Cleanup(func() { Files = old })
	Files = t.TempDir()
	must(t, os.WriteFile(Files+"/systemctl", []byte("#!/bin/sh\ncat \"$0.out\"\n"), 0o700))
	t.Setenv("PATH", Files+":"+os.Getenv("PATH"))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	must(t, os.WriteFile(file, []byte(text), 0o600))
}

func wantFile(t *testing.T, file, want string) {
	t.Helper()
	if got, _ := os.ReadFile(file); string(got) != want {
		t.Errorf("%s has\n%s\nwant\n%s", file, got, want)
	}
}

func TestVariablesAreReadAsBySystemd(t *testing.T) {
	for text, want := range map[string]string{
		"A=x":                          "x",
		"  A = x y \r\n":               "x y",
		"A=\"1\"\nA=2\n":               "2",
		"A=1\n# A=2\n;A=3\nexport A=4": "1",
		"A='a \\\" $b\nc'\n":           "a \\\" $b\nc",
		"A=\"\\\"\\$\\\\\\n\nB=1\"\n":  "\"$\\\\n\nB=1",
		"A=a\\\nb\\ c\n":               "ab c",
		"A=say \"it\" # now\n":         `say "it" # now`,
		"A=\"a\" 'b'c\n":               "abc",
		"A=é\\é\n":                     "éé",
		"A=\n":                         "",
	} {
		got := parseVariables(text)
		if !maps.Equal(got, map[string]string{"A": want}) || !maps.Equal(parseVariables(formatVariables(got)), got) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

const (
	webEnv = `PREFIX="/certs/web"
DIR="/etc/ssl/web"
SYNCAGENT_MIRROR_FILE_MODE="0600"
SYNCAGENT_MIRROR_EXCLUDE="[\"*.bak\",\"a b\"]"
SYNCAGENT_MIRROR_ON_CHANGE="echo \"\$DIR\", and
reload"
SYNCAGENT_MIRROR_COMMAND_TIMEOUT="1m30s"
SYNCAGENT_MIRROR_DEBOUNCE=1s:4s
SYNCAGENT_MIRROR_WAVES=1,all
SYNCAGENT_MIRROR_STATE_DIR=/var/lib/own
TOKEN='se"cret'
`
	webYAML = `mirrors:
  - prefix: /certs/web
    dir: /etc/ssl/web
    mode: pull
    file_mode: "0600"
    exclude: ["*.bak", "a b"]
    on_change: "echo \"$DIR\", and\nreload"
    timeout: 1m30s
    debounce:
      min: 1s
      max: 4s
    waves: ["1", "all"]
state_dir: /var/lib/own
`
	webVars = "TOKEN=\"se\\\"cret\"\n"
)

var web = Service{Kind: Mirror, Name: "web"}

// Each of these states is also what a crash during the conversion leaves.
func TestConversionKeepsAllSettingsAndVariables(t *testing.T) {
	for written := range 3 {
		newHost(t)
		must(t, makeSettingsDir())
		write(t, web.envFile(), webEnv)
		for _, file := range [][2]string{{web.varsFile(), webVars}, {web.yamlFile(), webYAML}}[:written] {
			write(t, file[0], file[1])
		}
		before, err := web.Read()
		must(t, errors.Join(err, before.Fault))
		for _, want := range []int{1, 0} {
			converted, err := Convert(t.Context())
			if err != nil || len(converted) != want {
				t.Fatalf("it has converted %v: %v", converted, err)
			}
		}
		wantFile(t, web.yamlFile(), webYAML)
		wantFile(t, web.varsFile(), webVars)
		if web.File() != web.yamlFile() || !web.Has(before.Settings) {
			t.Errorf("%s has other settings than before", web.File())
		}
	}
}

func TestConvertedServiceStaysOneOfItsGroup(t *testing.T) {
	for name, text := range map[string]string{
		"mirror-a.env": "DIR=/srv/a\nPREFIX=/a\nSYNCAGENT_MIRROR_CHECK=\"nginx -t\"\nSYNCAGENT_MIRROR_MODE=pull\nSYNCAGENT_MIRROR_STATE_DIR=/s\n",
		"render-a.env": "FILE=/a\nSYNCAGENT_RENDER_FROM_STORE=true\nSYNCAGENT_RENDER_KEYS='[\"/k\"]'\nTEMPLATE=/t\nTOKEN=x\n",
	} {
		newHost(t)
		write(t, Files+"/"+name, GroupMark+text)
		before, err := ReadAll()
		must(t, err)
		_, err = Convert(t.Context())
		must(t, err)
		wantFile(t, Files+"/"+name, "")
		if s := before[0]; !s.OfGroup || !s.Has(s.Settings) {
			t.Errorf("%s has lost its mark or a setting", s.File())
		}
	}
}

func TestLaterFileAddsToTheYAMLOrReplacesIt(t *testing.T) {
	for text, want := range map[string]string{
		"SYNCAGENT_MIRROR_OWNER=www\n": strings.Replace(webYAML, "    exclude", "    owner: www\n    exclude", 1),
		"PREFIX=/b\nDIR=srv/b\n":       "mirrors:\n  - prefix: /b\n    dir: /srv/b\n    mode: pull\n",
	} {
		newHost(t)
		must(t, makeSettingsDir())
		write(t, web.yamlFile(), webYAML)
		write(t, web.envFile(), text)
		_, err := Convert(t.Context())
		must(t, err)
		wantFile(t, web.yamlFile(), want)
	}
}

func TestFileThatCannotBeConvertedStays(t *testing.T) {
	for says, text := range map[string]string{
		"want pull or push or both": webEnv + "SYNCAGENT_MIRROR_MODE=broken\n",
		"rollback":                  webEnv + "SYNCAGENT_MIRROR_ROLLBACK=yes\n",
		"dir: missing":              "PREFIX=/a\n",
		"systemctl revert":          webEnv,
	} {
		newHost(t)
		if says == "systemctl revert" {
			write(t, Files+"/systemctl.out", "EnvironmentFiles="+web.envFile()+" (ignore_errors=no)\n")
		}
		write(t, web.envFile(), text)
		write(t, Files+"/render-good.env", "TEMPLATE=/t\nFILE=/srv/f\n")
		converted, err := Convert(t.Context())
		if len(converted) != 1 || !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("it has converted %v, and says %v instead of %q", converted, err, says)
		}
		wantFile(t, web.envFile(), text)
		wantFile(t, web.yamlFile(), "")
	}
}

func TestOwnCopyOfTheUnitKeepsItsSettings(t *testing.T) {
	newHost(t)
	write(t, Files+"/systemctl.out", "EnvironmentFiles="+web.envFile()+" (ignore_errors=no)\n")
	write(t, web.envFile(), "PREFIX=/a\nDIR=/srv/a\nSYNCAGENT_MIRROR_CHECK=nginx -t\n")
	settings, err := config.ParseService("", []byte("mirrors: [{prefix: /a, dir: /srv/a, check: [nginx, -t]}]"))
	must(t, err)
	if !web.Has(settings) {
		t.Errorf("%s lacks the settings", web.File())
	}
	if err := web.CheckReadsYAML(t.Context()); !strings.Contains(fmt.Sprint(err), "systemctl revert") {
		t.Errorf("want a refusal with the remedy, got %v", err)
	}
}

// Release 0.10.0 writes such files for a unit that needs one. If they counted as outdated, the host would refuse every services file.
func TestFileHasTheSettingsThatItCannotState(t *testing.T) {
	const rollsBack = "SYNCAGENT_MIRROR_ON_CHANGE=x\nSYNCAGENT_MIRROR_ROLLBACK=true\n"
	for _, c := range []struct {
		variables, settings string
		want                bool
	}{
		{rollsBack, "dir: /srv/a, on_change: x, rollback: true, debounce: 1s", true},
		{rollsBack, "dir: /srv/a, on_change: y, rollback: true, debounce: 1s", false},
		{"", "dir: /srv/a, debounce: 1s", false},
		{"", "file: /srv/a", true},
		{"", "file: /etc/a", false},
	} {
		newHost(t)
		write(t, web.envFile(), "PREFIX=/a\nDIR=/srv/a\n"+c.variables)
		settings, err := config.ParseService("", []byte("mirrors: [{prefix: /a, "+c.settings+"}]"))
		must(t, err)
		if got := web.Has(settings); got != c.want {
			t.Errorf("%q has %q: got %t", c.variables, c.settings, got)
		}
	}
}

func TestDropInThatReadsTheFileKeepsIt(t *testing.T) {
	const start = "ExecStart={ path=/usr/bin/syncagent ; argv[]=/usr/bin/syncagent mirror "
	const packaged = start + "${PREFIX} ${DIR} --socket /s ; ignore_errors=no }\n"
	for shown, says := range map[string]string{
		packaged + "ExecStop={ path=/bin/sh ; argv[]=/bin/sh -c kill $$MAINPID $DIRECTORY ; }\n": "<nil>",
		start + "--quiet $PREFIX $DIR ; }\n":                                                     "<nil>",
		packaged + "ExecStartPre={ path=/bin/mkdir ; argv[]=mkdir ${DIR} ; }\n":                  "ExecStartPre= of the unit takes $DIR",
		start + "${PREFIX} ${DIR} --triggers-dir ${DIR}.d ; }\n":                                 "ExecStart= of the unit takes $DIR",
		start + "/certs/web /etc/ssl/web ; }\n":                                                  "takes its settings",
	} {
		newHost(t)
		write(t, Files+"/systemctl.out", shown)
		write(t, web.envFile(), webEnv)
		_, err := Convert(t.Context())
		if !strings.Contains(fmt.Sprint(err), says) || (web.File() == web.envFile()) != (err != nil) {
			t.Errorf("%s: the settings are in %s, and it says %v instead of %q", shown, web.File(), err, says)
		}
	}
}

func TestPauseReplacesAFileThatIsNotConverted(t *testing.T) {
	newHost(t)
	write(t, web.envFile(), "PREFIX=/a\nDIR=/srv/a\n")
	paused, err := config.ParseService("", []byte("mirrors: [{prefix: /a, dir: /srv/a, paused: true}]"))
	must(t, err)
	if web.Has(paused) {
		t.Fatal("the service counts as paused")
	}
	must(t, web.Write(paused))
	if !web.Has(paused) {
		t.Errorf("%s lacks the pause", web.File())
	}
}

func TestFileOfAServiceIsDecodedLikeTheConfiguration(t *testing.T) {
	const text = "mirrors:\n  - prefix: /a\n    dir: /srv/a\n    on_change: |\n      one\n      two\n"
	want, err := config.ParseService("", []byte(text))
	must(t, err)
	for form, same := range map[string]bool{
		"\uFEFF" + text:                        true,
		strings.ReplaceAll(text, "\n", "\r\n"): true,
		"\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00": true,
		"# caf\xe9\n" + text:                       true,
		strings.Replace(text, "one", "caf\xe9", 1): false,
	} {
		newHost(t)
		must(t, makeSettingsDir())
		write(t, web.yamlFile(), form)
		now, err := web.Read()
		must(t, err)
		if web.Has(want) != same || strings.Contains(fmt.Sprint(now.Fault), "save it as UTF-8") == same {
			t.Errorf("%q: got %+v, %v", form, now.Settings.Entry, now.Fault)
		}
	}
}

func TestInvalidFileIsListedWithItsFault(t *testing.T) {
	for text, says := range map[string]string{
		"mirrors: [{prefix: /a, dir: /srv/a, owenr: x}]":   "[1:37] unknown field",
		"mirrors: [{prefix: /a, dir: srv/a}]":              "begins with /",
		"templates: [{source: /t, destination: /srv/a/f}]": "this kind of entry",
		"": "want one entry",
	} {
		newHost(t)
		must(t, makeSettingsDir())
		write(t, web.yamlFile(), text)
		all, err := ReadAll()
		if err != nil || len(all) != 1 || all[0].Unit() != web.Unit() || !strings.Contains(fmt.Sprint(all[0].Fault), says) {
			t.Errorf("%s: got %+v, %v", text, all, err)
		}
	}
}
