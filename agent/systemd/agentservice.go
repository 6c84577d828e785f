package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/text/shell"
	"syncagent/internal/text/usertext"
)

// Service describes a systemd service that runs the agent.
type Service struct {
	User   string
	Config string // the file that it reads
	Unit   string // exists if a package installed the service
	RunDir string // exists if systemd runs, which it does not in a container
}

// Agent is the service that the packages install. Tests replace it.
var Agent = Service{"syncagent", config.SystemFile, "/usr/lib/systemd/system/syncagent.service", "/run/systemd/system"}

// Reads reports whether the service is installed and reads this configuration file.
func (s Service) Reads(file string) bool {
	return file == s.Config && len(safepath.Existing(s.Unit)) > 0
}

// Prepare returns the start of a command line that creates the service's user, or nothing if the user exists. A package creates it,
// the tar archive cannot.
func (s Service) Prepare() string {
	if _, err := user.Lookup(s.User); err == nil {
		return ""
	}
	return "systemd-sysusers syncagent.conf && "
}

// owner returns the service's user if the caller is root and dataDir belongs to that user; otherwise nil.
func (s Service) owner(dataDir string) *user.User {
	u := s.otherUser()
	info, err := os.Stat(dataDir)
	if u == nil || err != nil || u.Uid != fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid) {
		return nil
	}
	return u
}

// otherUser returns the service's user if the caller is root and the host can run services; otherwise nil.
func (s Service) otherUser() *user.User {
	u, err := user.Lookup(s.User)
	if err != nil || os.Geteuid() != 0 || len(safepath.Existing(s.RunDir)) == 0 {
		return nil
	}
	return u
}

// RefuseRoot returns an error if root is about to run an agent in the service's data directory for the first time. A host that
// runs its agent as root already continues to do so.
func (s Service) RefuseRoot(dataDir string) error {
	files, _ := os.ReadDir(filepath.Join(dataDir, "store")) // there may be no store yet
	ranAsRoot := slices.ContainsFunc(files, func(f fs.DirEntry) bool {
		info, err := f.Info()
		return err == nil && info.Sys().(*syscall.Stat_t).Uid == 0
	})
	if ranAsRoot || s.owner(dataDir) == nil {
		return nil
	}
	return api.Errorf(api.CodePrecondition, "data_dir %s belongs to the user %s, who could not open the files of an agent that runs as root", dataDir, s.User).
		WithHint("start the agent: systemctl start syncagent; journalctl -fu syncagent shows its log\n"+
			"to run the agent as root from now on: chown -R root: %s", shell.Quote(dataDir))
}

// Unreadable looks for files of a configuration that root can read and the service cannot. The error lists the configuration itself
// and triggers. Closed lists the other files: the agent starts without the parts that need them.
func (s Service) Unreadable(ctx context.Context, cfg *config.Config) (closed []string, err error) {
	u := s.owner(cfg.DataDir)
	if u == nil && s.Reads(cfg.File) && len(safepath.Existing(filepath.Join(cfg.DataDir, "store"))) == 0 {
		u = s.otherUser() // systemd gives it data_dir at the first start
	}
	if u == nil {
		return nil, nil
	}
	groups, readsAll := s.extraRights(ctx)
	if readsAll {
		return nil, nil
	}
	files := [][2]string{{"api.token_file", cfg.API.TokenFile}}
	if tls := cfg.API.TLS; tls.Listen != "" {
		files = append(files, [][2]string{{"api.tls.cert", tls.Cert}, {"api.tls.key", tls.Key}, {"api.tls.client_ca", tls.ClientCA}}...)
	}
	for i, t := range cfg.Templates {
		if !t.FromStore {
			files = append(files, [2]string{fmt.Sprintf("templates[%d].source", i), t.Source})
		}
	}
	err = withFileRights(u, groups, func() error {
		for _, f := range files {
			if errors.Is(tryOpen(f[1]), fs.ErrPermission) {
				closed = append(closed, fmt.Sprintf("%s: the user %s cannot read %s", f[0], s.User, f[1]))
			}
		}
		err := cfg.CheckTriggerFiles()
		if cfg.File != s.Config { // it may be a draft in a private directory, as with Ansible
			return s.cannotRead(err)
		}
		for _, file := range []string{cfg.File, cfg.InvitationPath} { // Share sees to the files, but not to their directories
			if _, stat := os.Stat(file); errors.Is(stat, fs.ErrPermission) {
				err = errors.Join(fmt.Errorf("%s: permission denied", file), err)
			}
		}
		return s.cannotRead(err)
	})
	return closed, err
}

// tryOpen returns why a file cannot be opened for reading. It does not wait for the writer of a pipe.
func tryOpen(name string) error {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

// cannotRead words an error that the service's user has met. It returns nil for nil.
func (s Service) cannotRead(err error) error {
	if err == nil {
		return nil
	}
	return api.Errorf(api.CodeBadConfig, "as the user %s, who runs the agent: %v", s.User, err).
		WithHint("let that user read the file and enter the directories above it: chgrp %s FILE; chmod g+r FILE", shell.Quote(s.User))
}

// extraRights returns what drop-ins give the service beyond the rights of its user: more groups, or the capability to read any file.
func (s Service) extraRights(ctx context.Context) (groups []int, readsAll bool) {
	out, _ := Ctl(ctx, "show", "--value", "-p", "Group,SupplementaryGroups,AmbientCapabilities", filepath.Base(s.Unit)) // no answer: none
	for word := range strings.FieldsSeq(out) {
		if id, err := usertext.Group(word); err == nil {
			groups = append(groups, id)
		}
	}
	return groups, strings.Contains(out, "cap_dac_")
}

// withFileRights calls fn in a thread that has the rights of a user and of more groups, so that the kernel judges modes, groups and ACLs. If the
// caller may not take these rights, fn is not called.
func withFileRights(u *user.User, groups []int, fn func() error) error {
	names, _ := u.GroupIds() // without them the primary group counts
	var ids []int
	for _, text := range append([]string{u.Uid, u.Gid}, names...) {
		id, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	result := make(chan error, 1)
	go func() {
		defer close(result)
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		if errors.Join(unix.Setgroups(append(groups, ids[1:]...)), unix.Setfsgid(ids[1]), unix.Setfsuid(ids[0])) == nil {
			result <- fn()
		}
	}()
	return <-result
}
