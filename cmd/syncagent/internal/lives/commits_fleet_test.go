package lives

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/agent/services/unit"
	"syncagent/internal/sys/pause"
	"syncagent/sync/trigger"
)

// reloadTime is how long the application takes to load its files.
const reloadTime = 500 * time.Millisecond

// gitFleet is the hosts ci and web. Web runs the real follower of the services file, with goroutines for the units of systemd. A process
// has room for only one such host.
type gitFleet struct {
	*fleet
	repo   *repository
	book   *logbook
	seen   tally
	memory userMemory
	untidy bool // the user has left values behind, and has yet to delete them

	units *units // of web

	mu      sync.Mutex
	reloads []reload          // that have not been judged
	loaded  map[string]string // by the last one
}

// reload is one run of the command of a service, with all files of the application.
type reload struct {
	at      time.Duration
	service string
	files   map[string]string
}

func (r reload) String() string { return fmt.Sprintf("the command of %s at %v", r.service, r.at) }

func newGitFleet(t *testing.T, repo *repository, book *logbook, seen tally) *gitFleet {
	f := &gitFleet{fleet: foundedFleet(t, 2), repo: repo, book: book, seen: seen}
	f.depot.run("acl", "apply", f.newFile("policy", "identity ci "+f.depot.key+"\nci peer\nci / rw\ngroup @web\n@web peer\n@web / rw\n"))
	f.web = f.admit("web")

	f.units = newUnits(trigger.WithStandIn(context.Background(), f.command), f.web, book, f.web.tryUntil)
	t.Cleanup(f.retire)
	f.units.boot()
	time.Sleep(2 * time.Second) // a wait counts only a host whose follower has reported
	return f
}

// retire stops the fleet, and removes the files of its application. It may be called twice.
func (f *gitFleet) retire() {
	f.units.halt()
	f.stopAll()
	must(f.t, os.RemoveAll(f.repo.appRoot()))
}

// command runs a command of a service, or a step of the follower.
func (f *gitFleet) command(ctx context.Context, args, _ []string) ([]byte, error) {
	service, isReload := strings.CutPrefix(args[len(args)-1], "reload ")
	if !isReload {
		return f.units.step(ctx, args)
	}
	f.mu.Lock()
	f.loaded = f.appFiles()
	f.reloads = append(f.reloads, reload{f.book.now(), service, f.loaded})
	f.book.note("%s reloads: %v", service, f.loaded)
	f.mu.Unlock()
	pause.For(ctx, reloadTime)
	return nil, nil
}

func (f *gitFleet) appFiles() map[string]string {
	files := filesIn(f.repo.appRoot())
	maps.DeleteFunc(files, func(name, _ string) bool { return strings.HasSuffix(name, "/") })
	return files
}

func (f *gitFleet) takeReloads() (reloads []reload) {
	f.mu.Lock()
	defer f.mu.Unlock()
	reloads, f.reloads = f.reloads, nil
	return reloads
}

// state returns what web has.
func (f *gitFleet) state() fleetState {
	s := fleetState{}
	for path, text := range f.web.tree() {
		if !strings.HasPrefix(path, "/syncagent/") {
			s[aValue+path] = text
		}
	}
	for name, text := range f.appFiles() {
		s[aFile+name] = text
	}
	stored, err := unit.ReadAll()
	must(f.t, err)
	for _, service := range stored {
		s[aService+service.Name] = service.From
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, text := range f.loaded {
		s[aLoaded+name] = text
	}
	return s
}
