package lives

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// quoted is a value that shopMirror refuses, and that its command then prints.
const quoted = "bad-Zq8vK2xWm4Tj7Lp9"

const sharingMirror = `mirrors:
  - {prefix: /app, dir: out, rollback: true, waves: [1, all], hold: 2s, share_output: true, on_change: '! grep -hs bad "$SYNCAGENT_DIR"/*'}
`

// wantOutputOnce runs a command that fails because a canary has refused quoted.
func wantOutputOnce(h *host, args ...string) {
	h.t.Helper()
	r := h.try(args...)
	if n := strings.Count(r.stdout+r.stderr, quoted); r.code != cli.ExitReplicas || n != 1 {
		h.t.Errorf("the output appears %d times, want once: %v%s", n, r, r.stdout)
	}
}

// wantOutputFromTheCanary stores quoted at a path. Only the commands that ask the canary may show what it has printed.
func (s *sites) wantOutputFromTheCanary(from *host, put ...string) {
	s.t.Helper()
	wantOutputOnce(from, append([]string{"put", put[0], quoted, "--wait", "all", "--for", "triggered", "--timeout", "2m"}, put[1:]...)...)
	time.Sleep(time.Minute) // for the alarms
	wantOutputOnce(from, "hosts", put[0])
	if r := from.try("hosts"); strings.Contains(r.stdout, quoted) {
		s.t.Errorf("plain hosts has the output:\n%s", r.stdout)
	}
	var showing []string
	for _, h := range s.shops {
		if strings.Contains(h.try("status").stdout, quoted) {
			showing = append(showing, h.name)
		}
		must(s.t, filepath.WalkDir(h.dir, func(path string, _ fs.DirEntry, _ error) error {
			if !strings.HasSuffix(path, ".journal") {
				return nil
			}
			journal, err := os.ReadFile(path)
			if bytes.Contains(journal, []byte(quoted)) {
				s.t.Errorf("%s has the output", path)
			}
			return err
		}))
	}
	if len(showing) != 1 {
		s.t.Errorf("the status of %v has the output, want only that of the canary", showing)
	}
}

func TestG7_OnlyTheCanaryGivesItsOutput(t *testing.T) {
	onEachShapeWith(t, func(string) string { return sharingMirror }, func(s *sites) {
		writer := s.newHost("writer") // in a star, the canary is behind the hub
		s.install(writer, "")
		time.Sleep(time.Minute)
		s.wantOutputFromTheCanary(writer, "/app/file")
	})
}

func TestG7_OnlyTheCanaryGivesItsOutputInALargeFleet(t *testing.T) {
	withFewLinks(t, func(string) string { return sharingMirror }, func(s *sites) {
		time.Sleep(idleTime)
		writer, _ := s.strangers()
		s.wantOutputFromTheCanary(writer, "/app/file")
	})
}

// A value with a TTL is tried on top of a stopped change, and the journals of the waiting hosts record that it is held.
func TestG16_OutputAboutAValueBesideAStoppedChangeStaysOnTheCanary(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], func(string) string { return sharingMirror })
		s.hub.run("put", "/app/file", "bad")
		time.Sleep(time.Minute)
		s.wantOutputFromTheCanary(s.hub, "/app/backend", "--ttl", "1h")
	})
}

func TestG7_OutputOfATemplateOutsideItsPrefixComesFromTheCanary(t *testing.T) {
	const template = `templates:
  - {source: /templates/app, from_store: true, prefix: /app, destination: text/file, rollback: true, waves: [1, all], hold: 2s, share_output: true, on_change: '! grep -h bad "$SYNCAGENT_DIR/file"'}
`
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], checkedMirror)
		s.hub.run("put", "/templates/app", "rendered")
		for _, h := range s.shops {
			h.stop()
			must(t, os.Mkdir(filepath.Join(h.dir, "text"), 0o700))
			s.install(h, template)
		}
		time.Sleep(time.Minute)
		s.wantOutputFromTheCanary(s.hub, "/templates/app")
	})
}
