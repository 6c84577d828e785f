package servicesedit

import (
	"testing"

	"syncagent/agent/services"
)

func TestTakeBackKeepsLaterServices(t *testing.T) {
	t.Parallel()
	const (
		head  = "\"@web\":\n  mirrors:\n"
		one   = "    - name: one # first\n      prefix: /one\n      dir: /srv/one\n"
		two   = "    - {name: two, prefix: /two, dir: /srv/two}\n"
		three = "    - {name: three, prefix: /three, dir: /srv/three}\n"
		hold  = "      on_change: reload\n"
	)
	for name, c := range map[string]struct{ before, after, now, want string }{
		"nothing later":     {head + one, head + one + hold, head + one + hold, head + one},
		"a later neighbour": {head + one, head + one + hold, head + one + hold + two, head + one + two},
		"a removed service": {head + one + two, head + two, head + two + three, head + one + two + three},
		"back already":      {head + one, head + one + hold, head + one + two, head + one + two},
		"the first file":    {NoServices, head + two, head + two + three, head + three},
		"all in one line": {
			`{"@web": {mirrors: [{name: one, prefix: /one, dir: /srv/one, file_mode: 0640, on_change: [a, "b, c"]}]}}`,
			`{"@web": {mirrors: [{name: one, prefix: /one, dir: /srv/one}]}}`,
			`{"@web": {mirrors: [{name: one, prefix: /one, dir: /srv/one}, {name: two, prefix: /two, dir: /srv/two}]}}`,
			head + "    - {name: one, prefix: /one, dir: /srv/one, file_mode: 0640, on_change: [a, \"b, c\"]}\n" + two,
		},
	} {
		got, err := TakeBack(&services.Signed{Text: []byte(c.now), Serial: 7}, []byte(c.before), []byte(c.after), false)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if string(got.Text) != c.want+"# parent serial 7\n" {
			t.Errorf("%s:\n%s", name, got.Text)
		}
	}
}
