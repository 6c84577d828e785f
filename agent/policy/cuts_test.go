package policy

import (
	"fmt"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/agent/services"
)

func sideOf(t *testing.T, rules string) side {
	t.Helper()
	file, err := acl.Parse(fmt.Appendf(nil, "identity b %s\nb peer\n%s\n", keyOf("b"), strings.ReplaceAll(rules, "; ", "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return side{file, []services.Host{{Identity: file.Identities[0], Groups: groupsByName(file)["b"]}}}
}

func TestCutsOf(t *testing.T) {
	const (
		web     = "group @web b; "
		mirror  = "mirrors: [{prefix: /certs, dir: /srv}]"
		readers = web + "group @readers b; @readers /certs read"
	)
	for _, c := range []struct{ name, service, now, next, want string }{
		{"the rule goes", mirror, web + "@web /certs read", web, "whole /certs read"},
		{"it becomes write", mirror, web + "@web / rw", web + "@web / write", "whole /certs read"},
		{"it shrinks to the need", mirror, web + "@web / rw", web + "@web /certs read", ""},
		{"it moves to the host", mirror, web + "@web /certs read", web + "b /certs read", ""},
		{"it shrinks further", mirror, web + "@web / rw", web + "@web /certs/a read", "part /certs read"},
		{"one of two goes", mirror, web + "@web /certs/a read; @web /certs/b read", web + "@web /certs/a read", "part /certs read"},
		{"it was missing already", mirror, web + "@web /x read", web, ""},
		{"the host leaves the service", mirror, web + "@web /certs read", "group @web; @web /certs read", ""},
		{"the host leaves the rule", mirror, readers, web + "group @readers; @readers /certs read", ""},
		{"the group of the rule goes", mirror, readers, web, "whole /certs read"},
		{"the group of the rule is renamed", mirror, readers, strings.ReplaceAll(readers, "@readers", "@r"), ""},
		{"a push needs no read", "mirrors: [{prefix: /c, dir: /srv, mode: push}]", web + "@web /c rw", web + "@web /c write", ""},
		{"both directions", "mirrors: [{prefix: /c, dir: /srv, mode: both}]", web + "@web /c rw", web + "@web /c read", "whole /c write"},
		{"the host's own path", `mirrors: [{prefix: "/h/{self}", dir: /srv}]`, web + "@web /h read", web + "@web /h/{self} read", ""},
		{"a stored template", "templates: [{source: /t/a, from_store: true, destination: /a}]", web + "@web /t read", web + "@web /x read", "whole /t/a read"},
		{"the values of a template", "templates: [{source: /t/a, destination: /a}]", web + "@web / read", web + "@web /x read", "part / read"},
		{"a registration", `registrations: [{path: "/b/{address}"}]`, web + "@web /b rw", web + "@web /b read", "whole /b write"},
	} {
		t.Run(c.name, func(t *testing.T) {
			running, err := services.OutlinesOf([]byte(`"@web": {` + c.service + "}"))
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, cut := range cutsOf(running, sideOf(t, c.now), sideOf(t, c.next)) {
				extent := map[bool]string{true: "whole", false: "part"}[cut.isWhole()]
				got = append(got, fmt.Sprint(extent, " ", cut.need.Path, " ", cut.need.Op))
			}
			if strings.Join(got, ", ") != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
