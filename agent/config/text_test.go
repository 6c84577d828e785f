package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// TestConfigAsPeopleWriteIt checks files as people and tools write them: read as they are meant, or refused with the cause.
func TestConfigAsPeopleWriteIt(t *testing.T) {
	const mirror = "mirrors:\n  - {prefix: /certs, dir: out, "
	for _, c := range []struct {
		name, text string
		env        [2]string
		want       string // in the error; empty: none
	}{
		{name: "byte-order mark", text: "\ufeffname: web1"},
		{name: "CRLF and no final newline", text: "name: web1\r\nbootstrap:\r\n  - db1:7424"},
		{name: "UTF-16", text: "\xff\xfen\x00a\x00m\x00e\x00:\x00 \x00a\x00"},
		{name: "UTF-16 without a mark", text: "n\x00a\x00m\x00e\x00:\x00 \x00a\x00", want: "line 1: not valid text; save it as UTF-8"},
		{name: "Latin-1 in a setting", text: "name: a\ndata_dir: /srv/caf\xe9", want: "line 2: not valid text; save it as UTF-8"},
		{name: "Latin-1 in a comment", text: "# caf\xe9\nname: web1 # caf\xe9"},
		{name: "one value instead of a list", text: "bootstrap: db1:7424"},
		{name: "a command as one word", text: mirror + `on_change: ["systemctl reload nginx"]}`},
		{name: "a pattern without quotes", text: mirror + "exclude: [*.bak]}", want: "needs quotes"},
		{name: "braces", text: mirror + `exclude: ["*.{key,pem}"]}`, want: "braces are not expanded"},
		{name: "decimal mode", text: mirror + "file_mode: 416}", want: `write "0640"`},
		{name: "~", text: "mirrors: [{prefix: /certs, dir: ~/certs}]", want: "mirrors[0].dir: write the whole path"},
		{name: "~ that is there", text: "mirrors: [{prefix: /certs, dir: ~there/certs}]"},
		{name: "$HOME", text: "data_dir: $HOME/syncagent", want: "data_dir: write the whole path"},
		{name: "variable within", text: "api: {socket: '/run/${USER}/a.sock'}", want: "api.socket: write the whole path"},
		{name: "pattern in a prefix", text: "mirrors: [{prefix: '/certs/*.crt', dir: out}]", want: "write /certs, which covers everything below it"},
		{name: "pattern in the prefix of an index", text: "indexes: [{name: host, prefix: '/hosts/*/facts', segment: 2}]", want: "indexes[0].prefix: \"/hosts/*/facts\": paths have no patterns; write /hosts,"},
		{name: "splay", text: mirror + "on_change: [systemctl, restart, app], splay: 30s}"},
		{name: "check_in_place without a check", text: mirror + "check_in_place: true}", want: "mirrors[0].check_in_place: there is no check"},
		{name: "a probe that never ends", text: mirror + "probe: [x], hold: 2h}", want: "mirrors[0].hold:"},
		{name: "a probe without files that change", text: mirror + "probe: [x], mode: push}", want: "mirrors[0].probe: has no meaning in mode push"},
		{name: "splay with rollback", text: mirror + "on_change: [systemctl, restart, app], rollback: true, splay: 30s}", want: "mirrors[0].splay: has no meaning with rollback"},
		{name: "splay of a day", text: mirror + "splay: 24h}", want: "mirrors[0].splay: want at most 1h"},
		{name: "pattern in a local rule", text: "local_rules: [{user: root, rules: ['/hosts/web-* read']}]", want: "local_rules[0].rules[0]: \"/hosts/web-*\": paths have no patterns"},
		{name: "names in certificates", text: "local_rules: [{user: cn:acme, rules: [/a rw]}, {user: 'spiffe://corp/ci', as: ci}]"},
		{name: "pattern for such names", text: "local_rules: [{user: 'cn:*', rules: [/a rw]}]", want: "local_rules[0].user: want cn:NAME"},
		{name: "control for such a name", text: "local_rules: [{user: 'cn:acme', rules: [control]}]", want: "local_rules[0].rules: a name in a certificate"},
		{name: "no-break space in a prefix", text: "mirrors: [{prefix: \"/certs\u00a0\", dir: out}]", want: "U+00A0"},
		{name: "no-break space after a value", text: "data_dir: /srv\u00a0", want: "data_dir: the character U+00A0"},
		{name: "no-break space after a dash", text: "bootstrap:\n  -\u00a0db1:7424", want: "bootstrap: the character U+00A0"},
		{name: "no-break space after a colon", text: "name:\u00a0web1", want: "an ordinary space after the colon"},
		{name: "quotation marks of a word processor", text: "mirrors: [{prefix: /certs, dir: \u201c/srv\u201d}]", want: "mirrors[0].dir: the character U+201C"},
		{name: "such quotation marks as a value", text: mirror + "on_change: [notify, \"\u201cdone\u201d\"]}"},
		{name: "a port without a host", text: "bootstrap: [7424]", want: "bootstrap[0]: want HOST:PORT"},
		{name: "debounce of zero", text: mirror + "debounce: 0s}", want: "1ms in place of zero"},
		{name: "debounce out of order", text: mirror + "debounce: 2s:1s}", want: "mirrors[0].debounce: want a time such as 1s"},
		{name: "host with a user", text: "bootstrap: ['root@db1:7424']", want: "neither a host name nor an IP address"},
		{name: "variable for a list", env: [2]string{"SYNCAGENT_BOOTSTRAP", "db1:7424, db2:7424"}},
		{name: "variable with lines", env: [2]string{"SYNCAGENT_BOOTSTRAP", "db1:7424\r\n[::1]:7424\r\n"}},
		{name: "variable with an IPv6 address", env: [2]string{"SYNCAGENT_BOOTSTRAP", "[::1]:7424,db1:7424"}},
		{name: "variable with a list in JSON", env: [2]string{"SYNCAGENT_BOOTSTRAP", `["db1:7424", "db2:7424"]`}},
		{name: "variable from a file with CRLF", env: [2]string{"SYNCAGENT_NAME", "web1\r"}},
		{name: "bad variable for a list", text: "bootstrap: ['db1:7424']", env: [2]string{"SYNCAGENT_BOOTSTRAP", "db1:x"}, want: "SYNCAGENT_BOOTSTRAP: want HOST:PORT"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, "syncagent.yaml")
			if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Mkdir(filepath.Join(dir, "~there"), 0o700); err != nil {
				t.Fatal(err)
			}
			if c.env[0] != "" {
				t.Setenv(c.env[0], c.env[1])
			}
			_, err := Check(file)
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}

func TestSettingAcceptsWhatItsFlagAccepts(t *testing.T) {
	const mirror = "mirrors:\n- prefix: /a\n  dir: /srv/a\n  "
	for _, c := range []struct{ before, short, long string }{
		{mirror + "debounce: ", "1ms", "{min: 1ms}"},
		{mirror + "debounce: ", "1s:4s", "{min: 1s, max: 4s}"},
		{mirror + "waves: ", "1,10%,all", "[1, 10%, all]"},
		{mirror + "exclude: ", "a,b", "['a,b']"},
		{mirror + "on_change: ", "cut -d, -f1", "['cut -d, -f1']"},
		{"bootstrap: ", "[web3, 10.0.0.1, '::1', '[::2]']", "['web3:7424', '10.0.0.1:7424', '[::1]:7424', '[::2]:7424']"},
		{mirror + "on_change: ", "rm /a\t/b", `"rm /a\t/b"`},
		{mirror + "on_change: ", "rsync\n    -a /a /b\n      --exclude keep", "rsync -a /a /b --exclude keep"},
		{"bootstrap: ", "web1, web2:80", "['web1:7424', 'web2:80']"},
		{"listen: ", "/ip4/127.0.0.1/tcp/1,/ip6/::1/tcp/1", "[/ip4/127.0.0.1/tcp/1, '/ip6/::1/tcp/1']"},
	} {
		want, err := parse("/etc/s.yaml", []byte(c.before+c.long), noEnv, nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := parse("/etc/s.yaml", []byte(c.before+c.short), noEnv, nil)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s%s is not read as %s: %v", c.before, c.short, c.long, err)
		}
	}
}

// Each space of a file is replaced in turn. The file must then mean the same, or the error must name the character and its line.
func TestErrorNamesAnOddSpace(t *testing.T) {
	const text = `name: web1
bootstrap:
  - db1:7424
api:
  http: 127.0.0.1:1

  # a comment
  # of two lines
  socket: /run/a.sock
mirrors:
  - prefix: /a
    dir: /srv/a
    waves: [1, all]
  - {prefix: /b, dir: /srv/b}
`
	plain, err := parse("/etc/s.yaml", []byte(text), noEnv, nil)
	if err != nil {
		t.Fatal(err)
	}
	for char, name := range map[string]string{"\t": "a tab", "\u00a0": "a no-break space"} {
		for i := range text {
			if text[i] != ' ' {
				continue
			}
			odd := text[:i] + char + text[i+1:]
			want := fmt.Sprintf("line %d has %s", strings.Count(text[:i], "\n")+1, name)
			got, err := parse("/etc/s.yaml", []byte(odd), noEnv, nil)
			same := err == nil && reflect.DeepEqual(got, plain)
			if !same && !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("byte %d: %v, want %q", i, err, want)
			}
		}
	}
}
