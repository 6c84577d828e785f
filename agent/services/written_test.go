package services

import "testing"

func TestServiceLearnsThatItsPrefixHadSelf(t *testing.T) {
	newHost(t, "")
	file := Sign([]byte(`"@web":
  mirrors: [{name: own, prefix: "/hosts/{self}", dir: "/srv/{self}"}, {name: shared, prefix: /hosts/web1, dir: /srv/shared}]
  templates: [{name: t, source: /t, from_store: true, prefix: "/v/{self}", destination: /etc/t.conf}]`), network, 1, key("admin")).Encode()
	for _, m := range []memory{{Newest: file}, {Newest: signed(2, "a"), InForce: file}} {
		m.Name, m.Groups = "web1", []string{"@web"}
		must(t, writeState(memoryFile, m))
		for _, c := range []struct{ destination, prefix, want string }{
			{"/srv/web1", "/hosts/web1", "/hosts/{self}"},
			{"/etc/t.conf", "/v/web1", "/v/{self}"},
			{"/srv/shared", "/hosts/web1", "/hosts/web1"},
			{"/srv/web1", "/other", "/other"},
		} {
			if got := WrittenPrefix(string(stateOf(c.destination)), c.prefix); got != c.want {
				t.Errorf("%s from %s: got %s, want %s", c.destination, c.prefix, got, c.want)
			}
		}
	}
}
