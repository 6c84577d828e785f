package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"syncagent/test/wire"
)

// In a fleet from one file, no host has made the network, and the policy names none at first. Other hosts may still join it by a token or
// by another invitation.

// foundByFile makes the shared file, starts its bootstrap host, and returns the file of the admin key.
func (l *life) foundByFile(first *host, otherAdmins string) string {
	dir := filepath.Join(l.dir, "fleet")
	first.run("init", "--fleet", dir, "--peer", first.hostPort(), "--admin", otherAdmins, "--until", "3650d")
	l.shared = &invitation{name: "invite-hosts", file: filepath.Join(dir, "syncagent.yaml"), group: core}
	l.invitations = append(l.invitations, l.shared)
	l.install(first, first)
	return filepath.Join(dir, "admin.key")
}

// sharedFileAdmits reports whether a host can join with the shared file. It first renews the invitation if a command has asked for that.
func (l *life) sharedFileAdmits() bool {
	if l.shared != nil && l.shared.toRenew {
		r := l.sign(l.anyLive(), "acl", "invite", core, "--permanent", "--until", "3650d", "-o", "json")
		made := decode[struct{ Name, Invitation string }](l.t, r)[1] // after the policy
		text, err := os.ReadFile(l.shared.file)
		must(l.t, err)
		l.shared = &invitation{name: made.Name, file: l.newFile(invitationLine.ReplaceAllString(string(text), "invitation: "+made.Invitation)), group: core}
		l.invitations = append(l.invitations, l.shared)
		l.quiet()
	}
	return l.shared != nil && !l.shared.ended
}

// install starts a new host with the shared file. It adds only what the machines of one process cannot share.
func (l *life) install(h, bootstrap *host) {
	l.t.Log(h.name, "gets the shared file, with the address of", bootstrap.name)
	text, err := os.ReadFile(l.shared.file)
	must(l.t, err)
	text = fmt.Appendf(text, "name: %s\ndata_dir: data\nlisten: [%s]\napi: {socket: agent.sock}\n", h.name, wire.TCPAddress(h.place))
	must(l.t, os.MkdirAll(h.dir, 0o700))
	must(l.t, os.WriteFile(h.config(), text, 0o600))
	h.invitation = l.shared
	h.plainName = h.name
	h.setBootstrap(bootstrap)
	h.run("config", "prepare")
	h.start()
	h.identify()
}

var (
	bootstrapLines = regexp.MustCompile(`(?m)^bootstrap:\n.*$`)
	invitationLine = regexp.MustCompile(`(?m)^invitation:.*$`)
	tcpAddress     = regexp.MustCompile(`^/ip4/(.*)/tcp/(.*)$`)
)

func (h *host) hostPort() string {
	return tcpAddress.ReplaceAllString(wire.TCPAddress(h.place), "$1:$2")
}

// setBootstrap edits the host's copy of the shared file, as the operator does when bootstrap hosts are gone.
func (h *host) setBootstrap(to *host) {
	text, err := os.ReadFile(h.config())
	must(h.t, err)
	must(h.t, os.WriteFile(h.config(), bootstrapLines.ReplaceAll(text, []byte("bootstrap:\n  - "+to.hostPort())), 0o600))
}

// grow adds a host with the shared file.
func (l *life) grow() bool {
	if !l.sharedFileAdmits() || len(l.live()) >= mostLive {
		return false
	}
	bootstrap := l.anyLive()
	l.install(l.newHost(core), bootstrap)
	l.quiet()
	return true
}

// rebuild installs a host of the shared file again, and gives it its old name with one command.
func (l *life) rebuild() bool {
	old := pick(l, l.where(func(h *host) bool { return h.live() && h.plainName != "" && l.spare(h) }))
	if old == nil || !l.sharedFileAdmits() {
		return false
	}
	l.writeTo(old, old.ownPath())
	l.quiet()
	l.kill(old)
	at, h := l.anyLive(), l.newHost(core)
	h.name, h.place = old.plainName, old.place
	l.install(h, at)
	l.quiet()
	l.sign(at, "acl", "admit", h.plainName, "--replace", "-y", fmt.Sprint("--drop=", l.lossAccepted)) // as in theft
	l.putOut(old)
	h.name, h.invitation = old.name, nil
	l.quiet()
	l.writeTo(h, old.ownPath())
	return true
}
