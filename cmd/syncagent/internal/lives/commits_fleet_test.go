package lives

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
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

	ctx context.Context // of the follower and the services

	mu      sync.Mutex
	units   map[string]func() // stops each that runs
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
	f := &gitFleet{fleet: foundedFleet(t, 2), repo: repo, book: book, seen: seen, units: map[string]func(){}}
	f.depot.run("acl", "apply", f.newFile("policy", "identity ci "+f.depot.key+"\nci peer\nci / rw\ngroup @web\n@web peer\n@web / rw\n"))
	f.web = f.admit("web")

	state, files := services.StateDir, unit.Files
	t.Cleanup(func() {
		f.retire()
		services.StateDir, unit.Files = state, files
	})
	services.StateDir, unit.Files = filepath.Join(f.dir, "services"), f.web.dir
	config, err := f.web.load()
	must(t, err)
	must(t, services.NoteIdentity(t.Context(), &config))
	f.ctx = systemd.WithStandIn(trigger.WithStandIn(context.Background(), f.command), f.systemctl)
	f.startUnit(followerUnit, "services", "follow", f.web.socket())
	time.Sleep(2 * time.Second) // a wait counts only a host whose follower has reported
	return f
}

// retire stops the fleet, and removes the files of its application. It may be called twice.
func (f *gitFleet) retire() {
	f.stopUnit(followerUnit)
	for _, name := range slices.Collect(maps.Keys(f.units)) {
		f.stopUnit(name)
	}
	f.stopAll()
	must(f.t, os.RemoveAll(f.repo.appRoot()))
}

// systemctl knows no masked or failed unit, and no drop-in.
func (f *gitFleet) systemctl(args []string) string {
	words := those(args, func(word string) bool { return !strings.HasPrefix(word, "-") })
	verb, name := words[0], words[len(words)-1]
	f.mu.Lock()
	runs := f.units[name] != nil
	f.mu.Unlock()
	switch {
	case verb == "enable" && !runs:
		f.startUnit(name, f.argumentsOf(name)...)
	case verb == "disable", verb == "stop":
		f.stopUnit(name)
	case verb == "is-active" && runs:
		return "active"
	case verb == "is-active":
		return "inactive"
	case verb == "is-enabled" && runs:
		return "enabled"
	case verb == "is-enabled":
		return "disabled"
	}
	return ""
}

// argumentsOf returns the stored settings of a unit as a command line. A real unit finds them by its environment.
func (f *gitFleet) argumentsOf(name string) []string {
	kind, instance, _ := strings.Cut(strings.TrimPrefix(name, "syncagent-"), "@")
	s, err := (&unit.Service{Kind: kind, Name: instance}).Read()
	if err != nil {
		f.t.Error(err)
	}
	args := []string{kind, s.From, s.To, "--state-dir", s.StateDir()}
	if kind == unit.Render {
		args = append(args, "--follow")
	}
	for _, setting := range spec.Settings(s.Settings.Entry) {
		if setting.Tag.Get("flag") != "" && setting.Text() != "" {
			args = append(args, "--"+spec.FlagName(setting.Key)+"="+setting.Text())
		}
	}
	return args
}

// startUnit runs a command on web, and starts it again if it ends.
func (f *gitFleet) startUnit(name string, args ...string) {
	f.book.note("%s starts", name)
	ctx, cancel := context.WithCancel(f.ctx)
	var process sync.WaitGroup
	process.Go(func() {
		for {
			r := f.web.tryUntil(ctx, args...)
			if *logs {
				f.book.note("%v", r)
			}
			if !pause.For(ctx, 2*time.Second) {
				return
			}
			f.book.note("%s has ended with exit code %d, and starts again: %s", name, r.code, lastLine(r))
		}
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.units[name] = func() {
		cancel()
		process.Wait()
	}
}

func (f *gitFleet) stopUnit(name string) {
	f.mu.Lock()
	stop := f.units[name]
	delete(f.units, name)
	f.mu.Unlock()
	if stop != nil {
		stop()
		f.book.note("%s has stopped", name)
	}
}

// command runs a command of a service, or a step of the follower.
func (f *gitFleet) command(ctx context.Context, args, _ []string) ([]byte, error) {
	service, isReload := strings.CutPrefix(args[len(args)-1], "reload ")
	if !isReload {
		r := f.web.tryUntil(ctx, args[1:]...)
		if r.code != cli.ExitOK {
			f.book.note("the follower fails: %s", r.stderr)
			return []byte(r.stderr), errCommand
		}
		return nil, nil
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
