package lives

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
)

// units stands in for systemd on a host that runs the real follower of the services file. Each unit is a goroutine. The directories of
// services are variables of the process, so only one such host can exist at a time, and its test must not be parallel.
type units struct {
	host *host
	book *logbook
	ctx  context.Context                         // of the follower and the services
	run  func(context.Context, ...string) result // runs a command of the program on the host

	mu      sync.Mutex
	enabled map[string]bool   // the services that start at boot
	running map[string]func() // stops each unit that runs
}

// newUnits lets a host opt in to the services file. No unit runs yet.
func newUnits(ctx context.Context, h *host, book *logbook, run func(context.Context, ...string) result) *units {
	u := &units{host: h, book: book, run: run, enabled: map[string]bool{}, running: map[string]func(){}}
	u.ctx = systemd.WithStandIn(ctx, u.systemctl)
	state, files := services.StateDir, unit.Files
	h.t.Cleanup(func() {
		u.halt()
		services.StateDir, unit.Files = state, files
	})
	services.StateDir, unit.Files = filepath.Join(h.dir, "follower"), h.dir
	config, err := h.load()
	must(h.t, err)
	must(h.t, services.NoteIdentity(ctx, &config))
	return u
}

// boot starts the enabled services and the follower.
func (u *units) boot() {
	u.mu.Lock()
	names := slices.Sorted(maps.Keys(u.enabled))
	u.mu.Unlock()
	for _, name := range names {
		u.start(name, u.argumentsOf(name)...)
	}
	u.start(followerUnit, "services", "follow", u.host.socket())
}

// halt stops all units. It may be called twice.
func (u *units) halt() {
	u.stop(followerUnit) // first, because it starts the others
	u.mu.Lock()
	names := slices.Sorted(maps.Keys(u.running))
	u.mu.Unlock()
	for _, name := range names {
		u.stop(name)
	}
}

// systemctl knows no masked or failed unit, and no drop-in.
func (u *units) systemctl(args []string) string {
	words := those(args, func(word string) bool { return !strings.HasPrefix(word, "-") })
	verb, name := words[0], words[len(words)-1]
	u.mu.Lock()
	switch verb {
	case "enable":
		u.enabled[name] = true
	case "disable":
		delete(u.enabled, name)
	}
	runs, enabled := u.running[name] != nil, u.enabled[name]
	u.mu.Unlock()
	switch {
	case verb == "enable" && !runs:
		u.start(name, u.argumentsOf(name)...)
	case verb == "disable", verb == "stop":
		u.stop(name)
	case verb == "is-active" && runs:
		return "active"
	case verb == "is-active":
		return "inactive"
	case verb == "is-enabled" && enabled:
		return "enabled"
	case verb == "is-enabled":
		return "disabled"
	}
	return ""
}

// argumentsOf returns the stored settings of a unit as a command line. A real unit finds them by its environment.
func (u *units) argumentsOf(name string) []string {
	kind, instance, _ := strings.Cut(strings.TrimPrefix(name, "syncagent-"), "@")
	s, err := (&unit.Service{Kind: kind, Name: instance}).Read()
	if err != nil {
		u.host.t.Error(err)
	}
	args := []string{kind, s.From, s.To, "--state-dir", s.StateDir()}
	if kind == unit.Render {
		args = append(args, "--follow")
	}
	for _, setting := range spec.Settings(s.Settings.Entry) {
		text := setting.Text()
		if list, isList := setting.Pointer().(*[]string); isList && !setting.IsCommand() {
			text = strings.Join(*list, ",")
		}
		if setting.Tag.Get("flag") != "" && text != "" {
			args = append(args, "--"+spec.FlagName(setting.Key)+"="+text)
		}
	}
	return args
}

// serviceName is the key of a context under which a command finds the name of its service.
type serviceName struct{}

// start runs a command as a unit, and starts it again if it ends.
func (u *units) start(name string, args ...string) {
	u.book.note("%s starts", name)
	_, instance, _ := strings.Cut(name, "@")
	ctx, cancel := context.WithCancel(context.WithValue(u.ctx, serviceName{}, instance))
	var process sync.WaitGroup
	process.Go(func() {
		for {
			r := u.run(ctx, args...)
			if *logs {
				u.book.note("%v", r)
			}
			if !pause.For(ctx, 2*time.Second) {
				return
			}
			u.book.note("%s has ended with exit code %d, and starts again: %s", name, r.code, lastLine(r))
		}
	})
	u.mu.Lock()
	defer u.mu.Unlock()
	u.running[name] = func() {
		cancel()
		process.Wait()
	}
}

func (u *units) stop(name string) {
	u.mu.Lock()
	stop := u.running[name]
	delete(u.running, name)
	u.mu.Unlock()
	if stop != nil {
		stop()
		u.book.note("%s has stopped", name)
	}
}

// step runs a command of the follower's own mirror, which is the program itself.
func (u *units) step(ctx context.Context, args []string) ([]byte, error) {
	r := u.run(ctx, args[1:]...)
	if r.code != cli.ExitOK {
		u.book.note("the follower fails: %s", r.stderr)
		return []byte(r.stderr), errCommand
	}
	return nil, nil
}
