package listen

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/text/usertext"
)

// Socket is a unix socket, and who can open it.
type Socket struct {
	Path  string
	Mode  fs.FileMode
	Group string // name or number; empty: that of the agent's user
}

// listen listens on the socket. One that a dead agent left is replaced, one that answers is not. The socket is made under
// another name and moved into place, so that nobody can connect before its mode is set.
func (s Socket) listen() (net.Listener, error) {
	dir := filepath.Dir(s.Path)
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // the socket has its own mode; others may look it up
		return nil, badPlace("make directory of socket", err)
	}
	if err := refuseLiveSocket(s.Path); err != nil {
		return nil, err
	}
	temp := filepath.Join(dir, fmt.Sprintf(".s%d", os.Getpid()))
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, badPlace("remove old socket", err)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: temp, Net: "unix"})
	if err != nil {
		return nil, badPlace("listen on "+s.Path, err)
	}
	l.SetUnlinkOnClose(false) // the name will be another one
	if err := s.place(temp); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: %w", s.Path, err), l.Close(), os.Remove(temp))
	}
	info, err := os.Lstat(s.Path)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: %w", s.Path, err), l.Close())
	}
	return &socketListener{UnixListener: l, file: s.Path, info: info}, nil
}

// badPlace returns the error for a socket that cannot be made where the configuration wants it.
func badPlace(step string, err error) error {
	return fmt.Errorf("%s: %w; set api.socket to a path that the agent's user can write", step, err)
}

func (s Socket) place(temp string) error {
	made := s
	made.Path = temp
	if made.share() != nil { // it is tried again, and reported, when the socket is in place
		if err := os.Chmod(temp, 0o600); err != nil {
			return err
		}
	}
	return os.Rename(temp, s.Path)
}

// share opens the socket to its group and by its mode.
func (s Socket) share() error {
	if s.Group != "" {
		gid, err := usertext.Group(s.Group)
		if err != nil {
			return fmt.Errorf("only root and the agent's user can open the socket: %w", err)
		}
		if err := os.Chown(s.Path, -1, gid); err != nil {
			return fmt.Errorf("only root and the agent's user can open the socket: the agent's user must be in the group %s since before the agent's start: %w",
				s.Group, err)
		}
	}
	return os.Chmod(s.Path, s.Mode)
}

// refuseLiveSocket returns an error if something answers at the path, or if it is no socket.
func refuseLiveSocket(file string) error {
	info, err := os.Lstat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return badPlace("look at socket", err)
	}
	if info.Mode().Type() != fs.ModeSocket {
		return &api.Error{Code: api.CodeInUse, Message: file + " exists and is not a socket", Hint: "remove it or change api.socket"}
	}
	conn, err := net.DialTimeout("unix", file, time.Second)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil // nobody behind it
	case errors.Is(err, fs.ErrPermission): // nobody may be behind it
		return &api.Error{Code: api.CodeInUse, Message: file + " is the socket of another user", Err: err,
			Hint: "stop the agent that runs as that user; if none does, remove " + file}
	case err == nil:
		_ = conn.Close()
	}
	return &api.Error{Code: api.CodeInUse, Message: "another agent listens on " + file, Hint: "stop it, or give this one its own api.socket and data_dir"}
}

// socketListener removes its name when it closes, unless another agent has taken the name over.
type socketListener struct {
	*net.UnixListener
	file string
	info fs.FileInfo
}

func (l *socketListener) Close() error {
	if info, err := os.Lstat(l.file); err == nil && os.SameFile(info, l.info) {
		_ = os.Remove(l.file)
	}
	return l.UnixListener.Close()
}
