package config

import (
	"strings"
	"testing"
)

func TestTemplateFaults(t *testing.T) {
	text := `data_dir: /var/lib/syncagent
mirrors:
  - {name: twice, prefix: /m, dir: /srv/m, triggers_dir: /srv/triggers}
templates:
  - {name: twice, source: /t, destination: /etc/app/a}
  - {source: /t, destination: /etc/app/../app/a}
  - {destination: /var/lib/syncagent/x}
  - {source: t, from_store: true, destination: /, functions: jinja, prefix: a, rollback: true, splay: 1s}
  - {source: /s, destination: /srv/triggers/x}
  - {source: /s, destination: /s}
  - {source: /s, destination: /etc/syncagent/policy.txt, file_mode: 416}
`
	faults := read("/etc/syncagent/syncagent.yaml", []byte(text), noEnv, nil).faults
	got := faults.Err("").Error()
	for _, want := range []string{
		`templates[0].name: "twice" is also the name of mirrors[0]`,
		`templates[1].destination: /etc/app/../app/a is also that of templates[0]`,
		`templates[2].source: missing`,
		`templates[2].destination: /var/lib/syncagent/x lies in data_dir`,
		`templates[3].destination: want a file in a directory`,
		`templates[3].functions: want consul-template or confd, not "jinja"`,
		`templates[3].prefix: bad path "a"`,
		`templates[3].rollback: there is no on_change`,
		`templates[3].splay: has no meaning with rollback`,
		`templates[4].destination: /srv/triggers/x lies in mirrors[0].triggers_dir`,
		`templates[5].destination: /s is the source of templates[4]`,
		`templates[6].destination: /etc/syncagent/policy.txt lies beside the configuration`,
		`templates[6].file_mode`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	c, err := parse("/etc/syncagent/syncagent.yaml", []byte("templates:\n  - {name: x, source: t, destination: /etc/app/a, check: haproxy -c}\n"), noEnv, nil)
	if err != nil || c.Templates[0].Source != "/etc/syncagent/t" {
		t.Fatalf("%+v, %v", c.Templates, err)
	}
	again, err := parse("/etc/syncagent/syncagent.yaml", c.Render(), noEnv, nil)
	if err != nil || len(again.Templates) != 1 || again.Templates[0].Check[0] != "haproxy -c" {
		t.Errorf("written and read: %+v, %v", again.Templates, err)
	}
}
