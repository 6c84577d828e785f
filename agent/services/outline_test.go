package services

import (
	"crypto/ed25519"
	"slices"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/agent/config"
	"syncagent/internal/record"
)

func signedValue(text string) []byte {
	return Sign([]byte(text), record.NetworkID{1}, 1, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))).Encode()
}

func TestOutlinesAreWhatHostsRun(t *testing.T) {
	const site = "  mirrors:\n    - name: site\n      prefix: /site\n      dir: /srv/site\n"
	const web = "\"@web\":\n" + site
	for name, text := range map[string]string{
		"question mark":    web + "      include: [site?.conf]\n",
		"Latin-1":          "# caf\xe9\n" + web,
		"escaped slash":    `{"@web": {"mirrors": [{"name": "site", "prefix": "\/site", "dir": "\/srv\/site"}]}}`,
		"empty list first": "\"@web\":\n  mirrors: []\n" + site,
		"document marker":  "# services\n---\n" + web,
		"number as name":   strings.Replace(web, "name: site", "name: 010", 1),
		"block scalar":     strings.Replace(web, "dir: ", "dir: >-\n        ", 1),
	} {
		t.Run(name, func(t *testing.T) {
			groups, faults := config.ParseServices([]byte(text))
			if len(faults) > 0 {
				t.Fatal(faults)
			}
			m := groups[0].Mirrors[0]
			want := []Outline{{"mirror", m.Name, m.Prefix, m.Dir, use{op: acl.Read, selects: len(m.Include) > 0}}}
			if got, err := parseOutlines("@web", signedValue(text)); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %v, %v; want %v", got, err, want)
			}
		})
	}
}

func TestUnreadableFileIsNotAnEmptyOne(t *testing.T) {
	for _, value := range [][]byte{[]byte("secret"), signedValue(`"@web": [secret`)} {
		if _, err := parseOutlines("@web", value); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want an error that quotes nothing", value, err)
		}
	}
}

func TestOnlyAnAddressStandsForOneInThePathOfARegistration(t *testing.T) {
	for _, c := range []struct {
		pattern, path string
		want          bool
	}{
		{"/db/{self}", "/db/web1", true},
		{"/db/{self}", "/db/web10", false},
		{"/db/{address}", "/db/10.0.0.1", true},
		{"/db/{address}", "/db/fd00::1", true},
		{"/db/{self}/{address}:80", "/db/web1/[fd00::1]:80", true},
		{"/db/{address}", "/db/pg_hba.conf", false},
		{"/db/{address}", "/db/ca", false},
		{"/db/{address}", "/db/10.0.0.1/notes", false},
	} {
		if got := (Outline{kind: kindRegistration, from: c.pattern}).isPathOf("web1", c.path); got != c.want {
			t.Errorf("%s, %s: got %v", c.pattern, c.path, got)
		}
	}
}
