package lives

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// In these tests, two of three shops are off during a rollout, and another change is stopped.

// appCommand refuses a bad site, the word "needs" without "module", and "follows" without "needs". It refuses the word "picky" on all shops
// but the first. Each refusal leaves the files in ../refused.
const appCommand = `cd "$SYNCAGENT_DIR"; all=$(cat *); case "$all" in *module*) ;; *needs*) false;; esac && ` +
	`case "$all" in *needs*) ;; *follows*) false;; esac && ` +
	`case "$PWD $all" in *bad*|*shop[12]*picky*) false;; esac || { echo $all >>../refused; false; }`

const appTemplate = `{{ range ls "/app" }}{{ .Value }} {{ end }}`

// appKeepers are the ways in which a shop keeps /app. All have appCommand.
var appKeepers = map[string]string{
	"mirror":              "mirrors: [{prefix: /app, dir: out, %s}]\n",
	"mirror with waves":   "mirrors: [{prefix: /app, dir: out, " + inWaves + " %s}]\n",
	"template":            "templates: [{source: /templates/app, from_store: true, destination: out/all, %s}]\n",
	"template with waves": "templates: [{source: /templates/app, from_store: true, destination: out/all, " + inWaves + " %s}]\n",
}

// withApp runs a test for some of appKeepers. The shops have the values "first old legacy".
func withApp(t *testing.T, kinds []string, test func(*sites)) {
	testkit.Slow(t)
	t.Parallel()
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSites(t, shapes[0], checkedMirror)
				s.hub.run("put", "/templates/app", appTemplate)
				s.hub.run("put", "/app/file.crt", "old")
				s.hub.run("put", "/app/legacy", "legacy")
				for _, h := range s.shops {
					h.stop()
					must(t, os.RemoveAll(filepath.Join(h.dir, "out")))
					must(t, os.Mkdir(filepath.Join(h.dir, "out"), 0o755))
					s.install(h, fmt.Sprintf(appKeepers[kind], "rollback: true, on_change: '"+appCommand+"'"))
				}
				s.wantWords("first old legacy", s.shops...)
				test(s)
			})
		})
	}
}

// wantWords lets a minute pass, and then checks which values the files of some hosts have.
func (s *sites) wantWords(want string, hosts ...*host) {
	s.t.Helper()
	time.Sleep(time.Minute)
	for _, h := range hosts {
		names, err := filepath.Glob(filepath.Join(h.dir, "out", "[a-z]*"))
		must(s.t, err)
		var words []string
		for _, name := range names {
			text, err := os.ReadFile(name)
			must(s.t, err)
			words = append(words, strings.Fields(string(text))...)
		}
		if got := strings.Join(words, " "); got != want {
			s.t.Fatalf("%s has %q, want %q\n%s", h.name, got, want, h.try("status").stdout)
		}
	}
}

// rollOutOnTheFirstShop rolls out some files in place of legacy, while the other shops are off. It leaves /app/file as it is.
func (s *sites) rollOutOnTheFirstShop(files map[string]string) {
	s.t.Helper()
	from := filepath.Join(s.dir, "release")
	must(s.t, os.Mkdir(from, 0o755))
	files["file"] = s.hub.run("get", "/app/file").stdout
	for name, text := range files {
		must(s.t, os.WriteFile(filepath.Join(from, name), []byte(text), 0o644))
	}
	for _, h := range s.shops[1:] {
		h.stop()
	}
	s.hub.run("rollout", "start", "/app", "--from", from, "--delete", "--steps", "all", "--hold", "2s")
}

func (s *sites) startOtherShops() {
	for _, h := range s.shops[1:] {
		h.start()
	}
}

// refusing counts the shops that have loaded and refused a word.
func (s *sites) refusing(word string) int {
	lacksWord := func(h *host) bool {
		trace, _ := os.ReadFile(filepath.Join(h.dir, "refused"))
		return !strings.Contains(string(trace), word)
	}
	return len(slices.DeleteFunc(slices.Clone(s.shops), lacksWord))
}

func TestG13_MissedRolloutPassesAStoppedChange(t *testing.T) {
	withApp(t, slices.Sorted(maps.Keys(appKeepers)), func(s *sites) {
		s.hub.run("put", "/app/file", "bad")
		s.wantWords("first old legacy", s.shops...)
		s.rollOutOnTheFirstShop(map[string]string{"file.crt": "new"})
		s.startOtherShops()
		s.wantWords("first new", s.shops...)
		s.hub.run("put", "/app/file", "repaired")
		s.wantWords("repaired new", s.shops...)
	})
}

func TestG13_MissedRolloutPassesALaterChangeThatIsStopped(t *testing.T) {
	withApp(t, []string{"mirror with waves", "template"}, func(s *sites) {
		s.rollOutOnTheFirstShop(map[string]string{"file.crt": "new"})
		s.hub.run("put", "/app/file", "bad")
		s.wantWords("first new", s.shops[0])
		s.startOtherShops()
		s.wantWords("first new", s.shops...)
	})
}

func TestG13_MissedRolloutPassesATemplateThatCannotBeRendered(t *testing.T) {
	withApp(t, []string{"template", "template with waves"}, func(s *sites) {
		s.hub.run("put", "/templates/app", "{{ broken")
		s.wantWords("first old legacy", s.shops...)
		s.rollOutOnTheFirstShop(map[string]string{"file.crt": "new"})
		s.startOtherShops()
		s.wantWords("first new", s.shops...)
	})
}

func TestG13_MissedRolloutRepairsAStoppedChange(t *testing.T) {
	withApp(t, []string{"mirror", "template with waves"}, func(s *sites) {
		s.hub.run("put", "/app/file", "needs")
		s.wantWords("first old legacy", s.shops...)
		s.rollOutOnTheFirstShop(map[string]string{"file.crt": "module"})
		s.startOtherShops()
		s.wantWords("needs module", s.shops...)
	})
}

func TestG14_MissedRolloutKeepsItsWavesBesideAStoppedChange(t *testing.T) {
	withApp(t, []string{"mirror with waves", "template with waves"}, func(s *sites) {
		s.hub.run("put", "/app/file", "bad")
		s.wantWords("first old legacy", s.shops...)
		s.rollOutOnTheFirstShop(map[string]string{"file.crt": "picky"})
		s.startOtherShops()
		s.wantWords("first old legacy", s.shops[1:]...)
		if n := s.refusing("first picky") + s.refusing("firstpicky"); n != 1 {
			s.t.Errorf("%d shops have loaded the certificate that they refuse, want one", n)
		}
		before := s.refusing("picky")
		s.hub.run("put", "/app/file", "repaired")
		s.wantWords("repaired old legacy", s.shops[1:]...)
		if s.refusing("picky") > before {
			s.t.Error("after the repair, another shop has loaded that certificate")
		}
		for _, h := range s.shops[1:] {
			if status := h.try("status").stdout; strings.Contains(status, "TTL") {
				s.t.Errorf("%s takes the rollout for a value with a TTL:\n%s", h.name, status)
			}
		}
	})
}

// The shops have also missed a good write that the rollout needs. That write waits with the stopped change, so they refuse the rollout.
func TestG13_MissedRolloutIsTriedAgainAfterTheRepair(t *testing.T) {
	withApp(t, []string{"mirror with waves", "template with waves"}, func(s *sites) {
		for _, h := range s.shops[1:] {
			h.stop()
		}
		s.hub.run("put", "/app/legacy", "module")
		s.wantWords("first old module", s.shops[0])
		s.rollOutOnTheFirstShop(map[string]string{"file.crt": "needs", "legacy": "module"})
		s.hub.run("put", "/app/file", "bad")
		s.wantWords("first needs module", s.shops[0])
		s.startOtherShops()
		s.wantWords("first old legacy", s.shops[1:]...)
		s.hub.run("put", "/app/file", "repaired")
		s.wantWords("repaired needs module", s.shops...)
	})
}

// missChain has the other shops miss a write, a rollout that needs it, a write that needs the rollout, and a bad write.
func (s *sites) missChain() {
	s.t.Helper()
	for _, h := range s.shops[1:] {
		h.stop()
	}
	s.hub.run("put", "/app/legacy", "module")
	s.wantWords("first old module", s.shops[0])
	s.rollOutOnTheFirstShop(map[string]string{"file.crt": "needs", "legacy": "module"})
	s.hub.run("put", "/app/more", "follows")
	s.wantWords("first needs module follows", s.shops[0])
	s.hub.run("put", "/app/file", "bad")
	s.wantWords("first needs module follows", s.shops[0])
}

// Neither the rollout nor the repaired change passes without the other.
func TestG13_MissedRolloutIsTriedTogetherWithTheRepair(t *testing.T) {
	for name, order := range map[string][]int{"shop1 returns first": {1, 2}, "shop2 returns first": {2, 1}} {
		t.Run(name, func(t *testing.T) {
			withApp(t, []string{"mirror with waves", "template with waves"}, func(s *sites) {
				s.missChain()
				for _, i := range order {
					s.shops[i].start()
					s.wantWords("first old legacy", s.shops[i])
				}
				s.hub.run("put", "/app/file", "repaired")
				s.wantWords("repaired needs module follows", s.shops...)
				if n := s.refusing("bad"); n != 1 {
					s.t.Errorf("%d shops have loaded the bad write, want one", n)
				}
			})
		})
	}
}

func TestG14_MissedRolloutAndChangeThatAreBothBadReachNoSecondHost(t *testing.T) {
	withApp(t, []string{"mirror with waves", "template with waves"}, func(s *sites) {
		s.hub.run("put", "/app/file", "bad")
		s.wantWords("first old legacy", s.shops...)
		s.rollOutOnTheFirstShop(map[string]string{"file.crt": "picky-cert"})
		s.startOtherShops()
		s.wantWords("first old legacy", s.shops[1:]...)
		s.hub.run("put", "/app/file", "picky-site")
		s.wantWords("first old legacy", s.shops[1:]...)
		s.hub.run("put", "/app/file", "repaired")
		s.wantWords("repaired old legacy", s.shops[1:]...)
		one, _ := os.ReadFile(filepath.Join(s.shops[1].dir, "refused"))
		other, _ := os.ReadFile(filepath.Join(s.shops[2].dir, "refused"))
		if strings.Contains(string(one), "picky-cert") == strings.Contains(string(other), "picky-cert") {
			s.t.Errorf("want one shop to load the certificate that it refuses; they refused\n%s\nand\n%s", one, other)
		}
	})
}
