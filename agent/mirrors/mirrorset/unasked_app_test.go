package mirrorset

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// unaskedSettle is enough for a look at the directory, the waves and a probe.
const unaskedSettle = 30 * time.Second

var appCommands = []string{"check", "on_change", "probe"}

// appScript is the command $1 of an application in the directory $2. It logs the words in the files, and succeeds if the condition in
// the file works does. That can ask `has WORD` and `is COMMAND`.
const appScript = `command=$1 dir=${SYNCAGENT_STAGED:-$SYNCAGENT_DIR} words=
for f in "$dir"/*; do if [ -f "$f" ]; then read -r v <"$f"; words="$words $v"; fi; done; echo $words >>"$2/$1"
has() { case "$words " in *" $1 "*) ;; *) false;; esac; }
is() { [ "$command" = "$1" ]; }
. "$2/works"`

// worldWithApplications returns mirrors and templates that have their first files, with all guards. The first two have no waves.
func worldWithApplications(t *testing.T) (w *world, logFile string) {
	w = worldOf(t, 0, []hostKind{{}, {template: true, service: true}, {swap: true, service: true}, {template: true}})
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	w.must(err)
	t.Cleanup(func() { log.Close() })
	w.log = slog.New(slog.NewTextHandler(log, nil))
	for n, h := range w.hosts {
		h.adjust = append(h.adjust, func(settings map[string]any) {
			for _, command := range appCommands {
				settings[command] = []string{"/bin/sh", "-c", appScript, "sh", command, h.top}
			}
			settings["rollback"] = true
			if n < 2 {
				delete(settings, "waves")
			}
		})
	}
	working("true")(w)
	inOrder(onEachHost((*simHost).start))(w)
	return w, log.Name()
}

// inOrder lets the hosts settle after each event.
func inOrder(events ...func(*world)) func(*world) {
	return func(w *world) {
		for _, event := range events {
			event(w)
			time.Sleep(unaskedSettle)
			synctest.Wait()
		}
	}
}

func whileOff(events ...func(*world)) func(*world) {
	return func(w *world) {
		onEachHost((*simHost).switchOff)(w)
		for _, event := range events {
			event(w)
		}
		onEachHost((*simHost).start)(w)
	}
}

func onEachHost(do func(*simHost)) func(*world) {
	return func(w *world) {
		for _, h := range w.hosts {
			do(h)
		}
	}
}

func emptyDirectories(w *world) {
	onEachHost(func(h *simHost) { w.must(os.RemoveAll(h.out())) })(w)
}

func working(condition string) func(*world) {
	return onEachHost(func(h *simHost) {
		h.w.must(os.MkdirAll(h.top, 0o700))
		h.w.must(os.WriteFile(filepath.Join(h.top, "works"), []byte(condition), 0o600))
	})
}

// setting changes a setting for the next start; nil removes it.
func setting(name string, value any) func(*world) {
	return onEachHost(func(h *simHost) {
		h.adjust = append(h.adjust, func(settings map[string]any) {
			settings[name] = value
			if value == nil {
				delete(settings, name)
			}
		})
	})
}

func putting(name, value string) func(*world) {
	return func(w *world) { w.write(map[string]string{name: value}) }
}

// editing replaces a word in the file that has it.
func editing(word, by string) func(*world) {
	return onEachHost(func(h *simHost) {
		files, _ := filepath.Glob(filepath.Join(h.out(), "[a-z]*"))
		for _, file := range files {
			if text, _ := os.ReadFile(file); strings.Contains(string(text), word) {
				h.w.must(os.WriteFile(file, []byte(strings.ReplaceAll(string(text), word, by)), 0o644))
			}
		}
	})
}
