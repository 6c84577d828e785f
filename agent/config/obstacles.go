package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/text/usertext"
)

// Obstacles lists what would keep the agent of this host from starting or from being admitted, although the settings are valid. It looks
// at the files of the host, changes nothing, and asks no other host. What the caller may not read is named as unknown.
func (c *Config) Obstacles(now time.Time) (found []string) {
	if c.Network == "" {
		return []string{"it names no network: an agent cannot start with it before `syncagent init` or `syncagent join TOKEN`"}
	}
	add := func(err error) {
		if err != nil {
			found = append(found, withHint(err))
		}
	}
	invitation, err := c.ReadInvitation()
	if !errors.Is(err, fs.ErrNotExist) || c.SetsInvitation() && !c.hasJoined() {
		add(err)
	}
	self, err := c.identity()
	add(err)
	_, _, err = c.PolicyFloor()
	add(err)
	add(canMakeDirectory("data_dir", c.DataDir))
	add(c.checkStoreNetwork())
	add(c.checkSocketPlace())
	add(c.checkListen())
	if !c.hasJoined() {
		add(c.wayIn(self, invitation, now))
	}
	return found
}

// NoteNetwork writes NetworkFile. The agent calls it when the store has turned out to be of this network.
func (c *Config) NoteNetwork() error {
	if c.notedNetwork() == c.Network {
		return nil
	}
	return atomicfile.Write(c.NetworkFile(), []byte(c.Network+"\n"), 0o644)
}

// notedNetwork returns the network of the store, or nothing if that is unknown.
func (c *Config) notedNetwork() string {
	text, _ := usertext.ReadFile(c.NetworkFile(), maxTokenBytes) // earlier releases write none
	return strings.TrimSpace(string(text))
}

func (c *Config) checkStoreNetwork() error {
	noted := c.notedNetwork()
	if noted == "" || noted == c.Network || !c.HasStore() {
		return nil
	}
	return fmt.Errorf("data_dir %s has the data of network %s, not of that of this file: use the file of that network, or move the directory away", c.DataDir, noted)
}

func (c *Config) checkSocketPlace() error {
	info, err := os.Lstat(c.API.Socket)
	switch {
	case err != nil:
		return canMakeDirectory("api.socket", filepath.Dir(c.API.Socket))
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("api.socket: %s exists and is not a socket: remove it, or name another", c.API.Socket)
	}
	return nil
}

// checkListen returns why the agent could not listen. It passes over an address that this host lacks, as long as there is another.
func (c *Config) checkListen() error {
	agentMayRun := c.agentMayRun()
	hasOne := false
	for i, a := range c.Listen {
		key := fmt.Sprintf("listen[%d]", i)
		resolved, err := peeraddr.ResolveListen(a)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		for _, address := range resolved {
			words := strings.Split(address, "/") // Check has seen it: /ip4/ADDRESS/tcp/PORT
			if missingAddress(key, words[2]) != nil {
				continue
			}
			hasOne = true
			transport := words[3] + strings.TrimPrefix(words[1], "ip")
			if !agentMayRun && portInUse(transport, net.JoinHostPort(words[2], words[4])) {
				return fmt.Errorf("%s: another process has the port of %s: stop it, or choose another port", key, a)
			}
		}
	}
	if !hasOne && len(c.Listen) > 0 {
		return errors.New("listen: this host has none of the addresses")
	}
	return nil
}

// portInUse takes a port for a moment. Transport is tcp4, udp6 or the like.
func portInUse(transport, address string) bool {
	var taken io.Closer
	var err error
	if strings.HasPrefix(transport, "udp") {
		taken, err = net.ListenPacket(transport, address)
	} else {
		taken, err = net.Listen(transport, address)
	}
	if err == nil {
		_ = taken.Close()
	}
	return errors.Is(err, unix.EADDRINUSE)
}

// agentMayRun reports whether the socket answers, or is closed to the caller. The ports are then likely the agent's own.
func (c *Config) agentMayRun() bool {
	conn, err := net.DialTimeout("unix", c.API.Socket, time.Second)
	if err == nil {
		_ = conn.Close()
	}
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ECONNREFUSED)
}

// withHint returns an error and its hint on one line.
func withHint(err error) string {
	e, ok := errors.AsType[*api.Error](err)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "not checked, run this as root: " + err.Error()
	case ok && e.Hint != "":
		return e.Message + "; " + e.Hint
	}
	return err.Error()
}

// hasJoined reports whether the host needs no admission, as far as its files show: an invited host notes its name when it is in.
func (c *Config) hasJoined() bool {
	if _, err := os.Lstat(c.IdentityFile()); err != nil {
		return false
	}
	if _, err := os.Lstat(c.InvitationFile()); err != nil && !c.SetsInvitation() {
		return c.HasStore()
	}
	_, err := os.Stat(c.AliasFile())
	return err == nil
}

// identity returns the key of this host, or zero and no error if the first start makes one.
func (c *Config) identity() (self record.PublicKey, err error) {
	key, err := keys.Load(c.IdentityFile())
	switch {
	case err == nil:
		return record.KeyOf(key), nil
	case !errors.Is(err, fs.ErrNotExist):
		return self, err
	case c.SetsInvitation():
		return self, canMakeDirectory("the identity cannot be made", filepath.Dir(c.File))
	}
	return self, fmt.Errorf("the identity %s is missing: copy a key of `syncagent id new` there, or add an invitation to the settings", c.IdentityFile())
}

// canMakeDirectory returns why nobody could write into a directory or create it. Permissions do not count: the agent has another user.
func canMakeDirectory(what, dir string) error {
	for at := dir; ; at = filepath.Dir(at) {
		info, err := os.Stat(at)
		switch {
		case err == nil && !info.IsDir():
			return fmt.Errorf("%s: %s is no directory", what, at)
		case err == nil && errors.Is(unix.Access(at, unix.W_OK), unix.EROFS):
			return fmt.Errorf("%s: %s is on a read-only file system", what, at)
		case err == nil || at == filepath.Dir(at):
			return nil
		}
	}
}

// wayIn returns why a host that has not joined yet would stay outside. Self is zero if it has no identity.
func (c *Config) wayIn(self record.PublicKey, invitation Invitation, now time.Time) error {
	first := &acl.File{}
	text, from, err := c.ReadFirstPolicy()
	if err == nil {
		if err := c.checkPolicy(text); err != nil {
			return fmt.Errorf("%s: %w", from, err)
		}
		signed, _ := acl.ParseSigned(text) // checkPolicy has parsed it
		first = signed.File
	}
	if acl.CompileFile(first.Network, first).Member(self) {
		return nil
	}
	if invitation.Key == nil {
		return c.wayInByName(self, first, from)
	}
	terms, known := first.Invitation(record.KeyOf(invitation.Key))
	until := terms.Until
	if !known && invitation.Token != nil {
		until = invitation.Token.Expires
	}
	switch {
	case !until.IsZero() && now.After(until):
		renew := "`syncagent acl invite @GROUP --permanent --until 365d` (without --permanent for hosts that come and go)"
		if known {
			renew = "`" + terms.RenewCommand() + "`"
		}
		return fmt.Errorf("the invitation ended on %s, and admits no new host; %s makes another", until.Format(time.DateOnly), renew)
	case len(c.Bootstrap) == 0 && !known:
		return errNoBootstrap
	}
	return nil
}

var errNoBootstrap = errors.New("bootstrap is empty, and there is no first policy for this host: the agent has no host to get the policy from")

// wayInByName is wayIn for a host without an invitation, which the first policy does not make a member.
func (c *Config) wayInByName(self record.PublicKey, first *acl.File, from string) error {
	switch {
	case len(c.Bootstrap) == 0:
		return errNoBootstrap
	case self == record.PublicKey{} || first.Serial == 0:
		return nil // the policy of the other hosts decides
	}
	return fmt.Errorf("%s does not make this host a member, and there is no invitation; unless an admin has done so: syncagent acl admit '%s'",
		from, acl.Identity{Alias: c.AgentName(), Key: self})
}
