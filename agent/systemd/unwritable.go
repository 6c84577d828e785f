//go:build linux && !client

package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/user"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"syncagent/agent/config"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/sys/stall"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
)

// Unwritable names the directories that the service could not write, each with the remedy: data_dir, and those of mirrors and templates.
// Name is what {self} stands for. Only root gets an answer, and only for the service's own configuration or a draft of it.
func (s Service) Unwritable(ctx context.Context, cfg *config.Config, name string) (found []string) {
	u := s.owner(cfg.DataDir)
	isDraft := cfg.DataDir == config.Default().DataDir
	if u == nil && !cfg.HasStore() {
		u = s.otherUser()
	}
	if u == nil || !s.Reads(s.Config) || cfg.File != s.Config && !isDraft {
		return nil
	}
	shown, _ := Ctl(ctx, "show", filepath.Base(s.Unit)) // no answer: no limits
	box := sandboxOf(shown)
	if box.user != s.User {
		return nil
	}
	groups, overrides := s.extraRights(ctx)
	permitted := func(at string) bool { return overrides || mayWrite(u, groups, at) }
	if why := box.obstacle(cfg.DataDir, permitted); why != "" {
		found = append(found, fmt.Sprintf("data_dir: the agent's unit cannot write %s: %s", cfg.DataDir, why))
	}
	look := func(key, dir string, onlyMarks bool) {
		if len(safepath.Existing(dir)) == 0 {
			dir = selfpath.Expand(dir, name)
		}
		if onlyMarks && mirror.HasMarker(dir) {
			return
		}
		if why := box.obstacle(dir, permitted); why != "" {
			found = append(found, fmt.Sprintf("%s: the agent's unit cannot write %s: "+
				"take it out of this file, and run syncagent mirror or render with --service NAME; or, to leave it to the agent: %s", key, dir, why))
		}
	}
	for i, m := range cfg.Mirrors {
		switch {
		case m.Paused || !answers(m.Target()):
		case m.File != "":
			look(fmt.Sprintf("mirrors[%d].file", i), filepath.Dir(m.File), m.Mode == string(mirror.ModePush))
		default:
			look(fmt.Sprintf("mirrors[%d].dir", i), filepath.Clean(m.Dir), m.Mode == string(mirror.ModePush))
		}
	}
	for i, t := range cfg.Templates {
		if !t.Paused && answers(t.Destination) {
			file, _ := config.FileOf(&t) // after an error it is the destination
			look(fmt.Sprintf("templates[%d].destination", i), filepath.Dir(file), false)
		}
	}
	return found
}

// answers reports whether a path lies on no file system that hangs.
func answers(path string) bool {
	_, err := stall.Read(path, func() (string, error) { return filepath.EvalSymlinks(path) })
	return !errors.Is(err, stall.ErrHangs)
}

func mayWrite(u *user.User, groups []int, dir string) bool {
	return withFileRights(u, groups, func() error { return unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS) }) == nil
}

// sandbox is how a unit sees the file system. All lists have directories.
type sandbox struct {
	user     string
	provided []string // that systemd makes for the user, or mounts from elsewhere
	hidden   []string
	readOnly []string
	writable []string // below those that are read-only
}

// listedWord matches an item of a list of `systemctl show`, which quotes those with spaces.
var listedWord = lazyregexp.New(`"[^"]*"|\S+`)

// sandboxOf reads the output of `systemctl show`.
func sandboxOf(shown string) sandbox {
	properties := map[string]string{}
	for line := range strings.Lines(shown) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[key] += " " + value
	}
	word := func(key string) string { return strings.TrimSpace(properties[key]) }
	paths := func(key, below string) (all []string) {
		for _, item := range listedWord().FindAllString(properties[key], -1) {
			for path := range strings.SplitSeq(strings.Trim(item, `"`), ":") {
				all = append(all, filepath.Join(below, strings.TrimLeft(path, "-+")))
			}
		}
		return all
	}
	box := sandbox{user: word("User"), writable: []string{"/dev"}}
	for key, below := range map[string]string{
		"RuntimeDirectory": "/run", "StateDirectory": "/var/lib", "CacheDirectory": "/var/cache", "LogsDirectory": "/var/log", "BindPaths": "/",
	} {
		for _, path := range paths(key, below) {
			_, whole := nearestExisting(path) // /var may be a link
			box.provided = append(box.provided, whole)
		}
	}
	for _, path := range paths("ReadWritePaths", "/") {
		if behind, err := filepath.EvalSymlinks(path); err == nil { // systemd skips one that is missing
			box.writable = append(box.writable, behind)
		}
	}
	box.readOnly = map[string][]string{"strict": {"/"}, "full": {"/usr", "/boot", "/etc"}, "yes": {"/usr", "/boot"}}[word("ProtectSystem")]
	homes := []string{"/home", "/root", "/run/user"}
	switch word("ProtectHome") {
	case "yes", "tmpfs":
		box.hidden = homes
	case "read-only":
		box.readOnly = append(box.readOnly, homes...)
	default:
		box.writable = append(box.writable, homes...)
	}
	if word("PrivateTmp") == "yes" {
		box.hidden = append(box.hidden, "/tmp", "/var/tmp")
	}
	return box
}

// obstacle returns what to do so that the unit can write or create a directory; empty: it can.
func (b sandbox) obstacle(dir string, mayWrite func(dir string) bool) string {
	at, whole := nearestExisting(dir)
	var steps []string
	switch {
	case record.AnyCovers(b.provided, whole):
		return ""
	case record.AnyCovers(b.hidden, whole):
		return "it sees neither the home directories nor the temporary directories of this host, so choose another place"
	}
	closed := record.AnyCovers(b.readOnly, at) && !record.AnyCovers(b.writable, at)
	if !mayWrite(at) || closed && at != whole {
		steps = append(steps, fmt.Sprintf("run mkdir -p %[1]s && chown %[2]s %[1]s", shell.Quote(dir), shell.Quote(b.user)))
	}
	if closed {
		steps = append(steps, "add ReadWritePaths=-"+dir+" under [Service] with systemctl edit syncagent, and restart the agent")
	}
	return strings.Join(steps, ", ")
}

// nearestExisting returns the longest part of a path that exists, and the whole path. Neither has symbolic links.
func nearestExisting(path string) (at, whole string) {
	at, err := filepath.EvalSymlinks(path)
	switch {
	case err == nil:
		return at, at
	case !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path):
		return path, path
	}
	at, above := nearestExisting(filepath.Dir(path))
	return at, filepath.Join(above, filepath.Base(path))
}
