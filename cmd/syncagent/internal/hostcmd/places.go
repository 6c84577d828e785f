//go:build linux && !client

package hostcmd

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
)

// chooseOwnPlaces completes a configuration that a user without root has typed. If the setup would fail at the default data_dir, data and
// socket go where init would have put them without a file. Otherwise both stay, because the file may be meant for another user's agent.
func (s *setup) chooseOwnPlaces(env *cli.Env) error {
	if s.old.File == "" || s.file == config.SystemFile {
		return nil
	}
	settings, err := config.Settings(s.file)
	if err != nil {
		return err
	}
	unset := func(key string) bool {
		return slices.ContainsFunc(settings, func(s config.Setting) bool { return s.Key == key && s.Origin == "default" })
	}
	movesData := unset("data_dir") && isOutOfReach(s.cfg.DataDir)
	if movesData {
		env.Note("using %s as data_dir, because this user cannot write %s", s.dataFolder(s.dataDir), s.cfg.DataDir)
		s.cfg.DataDir = s.dataDir
	}
	run := filepath.Dir(s.cfg.API.Socket)
	if !unset("api.socket") || !isClosed(run) {
		return nil
	}
	if movesData {
		env.Note("using %s as api.socket, because this user cannot write %s", s.dataFolder(s.socket), run)
		s.cfg.API.Socket = s.socket
	} else {
		env.Note("this user cannot write %s: to run the agent yourself, set api.socket in %s, as in `api: {socket: agent.sock}`", run, s.file)
	}
	return nil
}

// isOutOfReach reports whether this user may neither enter an absolute directory nor create it.
func isOutOfReach(dir string) bool {
	return unix.Access(dir, unix.X_OK) != nil && isClosed(dir)
}

// isClosed reports whether this user may neither write into an absolute directory nor create it.
func isClosed(dir string) bool {
	err := unix.Access(dir, unix.W_OK)
	if errors.Is(err, fs.ErrNotExist) {
		return isClosed(filepath.Dir(dir))
	}
	return errors.Is(err, fs.ErrPermission)
}
