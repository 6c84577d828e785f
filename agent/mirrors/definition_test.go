package mirrors

import (
	"testing"

	"syncagent/internal/progress"
	"syncagent/sync/spec"
)

func TestG14_DefinitionMasksOnlyTheOwnName(t *testing.T) {
	t.Parallel()
	of := func(host, command string, waves ...string) progress.Definition {
		settings := &spec.Mirror{}
		settings.OnChange, settings.Waves = []string{command}, waves
		d := definer{settings: definingSettings(settings, &Setup{Shell: true})}
		d.learn([]string{"", host})
		return d.definition(nil)
	}
	if d := of("web1", "reload --password weak"); uint32(d>>32) != d.Masked() {
		t.Errorf("%x tells more than one checksum about a command without the name of its host", d)
	}
	key := []byte("key")
	for _, c := range []struct {
		name string
		a, b progress.Definition
		same bool
	}{
		{"own names", of("web1", "reload /srv/web1-app"), of("web2", "reload /srv/web2-app"), true},
		{"a name by chance", of("nginx", "nginx -s reload"), of("web2", "nginx -s reload"), true},
		{"a name that is an option of the shell", of("c", "reload /srv/c"), of("web2", "reload /srv/web2"), true},
		{"a name that is a setting", of("probe", "reload /srv/probe"), of("web2", "reload /srv/web2"), true},
		{"a part of a word", of("web1", "reload web10"), of("web2", "reload web20"), false},
		{"other programs", of("lb1", "reload haproxy"), of("web1", "reload nginx"), false},
		{"other waves", of("web1", "reload", "1"), of("web2", "reload", "2"), false},
	} {
		if c.a.Same(c.b) != c.same || c.a.Blinded(key).Same(c.b.Blinded(key)) != c.same || c.a.Blinded(key).Same(c.a) {
			t.Errorf("%s: %x and %x", c.name, c.a, c.b)
		}
	}
}
