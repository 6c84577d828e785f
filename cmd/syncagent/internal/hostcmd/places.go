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

// chooseOwnPlaces completes a configuration that a user without root has typed. Where it leaves data or socket at a default that is
// closed to that user, they go where init would have put them without a file.
func (s *setup) chooseOwnPlaces(env *cli.Env) error {
	if s.old.File == "" || s.file == config.SystemFile {
		return nil
	}
	settings, err := config.Settings(s.file)
	if err != nil {
		return err
	}
	choose := func(key, dir string, value *string, own string) {
		unset := slices.ContainsFunc(settings, func(s config.Setting) bool { return s.Key == key && s.Origin == "default" })
		if unset && isClosed(dir) {
			env.Note("using %s as %s, because this user cannot write %s", s.dataFolder(own), key, dir)
			*value = own
		}
	}
	choose("data_dir", s.cfg.DataDir, &s.cfg.DataDir, s.dataDir)
	if s.cfg.DataDir != config.Default().DataDir { // otherwise this is the user of the unit, for whom systemd makes the socket's directory
		choose("api.socket", filepath.Dir(s.cfg.API.Socket), &s.cfg.API.Socket, s.socket)
	}
	return nil
}

// isClosed reports whether this user may neither write into an absolute directory nor create it.
func isClosed(dir string) bool {
	err := unix.Access(dir, unix.W_OK)
	if errors.Is(err, fs.ErrNotExist) {
		return isClosed(filepath.Dir(dir))
	}
	return errors.Is(err, fs.ErrPermission)
}
