// Package doctor examines a host for what keeps its agent from working, or will.
//
// Diagnose returns one Finding for each check, with a hint where something is wrong. It looks at the configuration and its
// files, asks the agent that runs with them, has it exchange large packets with some peers, and tries all bootstrap addresses. It
// changes nothing and needs no running agent. It takes some seconds, and up to a minute if name servers or peers hang.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/agent/kv"
	"syncagent/agent/server/listen"
	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
	"syncagent/internal/text/shell"
	"syncagent/p2p"
)

// Severity says how bad a finding is.
type Severity string

// The severities. Only SeverityFail means that something does not work.
const (
	SeverityOK   Severity = "ok"
	SeverityWarn Severity = "warn"
	SeverityFail Severity = "fail"
)

// Finding is the result of one check.
type Finding struct {
	Check    string   `json:"check"` // stable, such as "disk"
	Severity Severity `json:"severity"`
	Message  string   `json:"message"`
	Hint     string   `json:"hint"` // what to do; empty when all is well
}

// Diagnose looks at the configuration, its files and, by client, at the agent that runs with them. It changes nothing.
// version is that of the caller.
func Diagnose(ctx context.Context, c config.Config, client *client.Client, version string) []Finding {
	d := diagnosis{config: c, version: version}
	if c.File == config.SystemFile {
		d.envDir = filepath.Dir(c.File)
	}
	if key, err := keys.Load(c.IdentityFile()); err == nil {
		d.identify = func(ctx context.Context, network, address string) (record.PublicKey, error) {
			return p2p.Answering(ctx, key, network, address)
		}
	}
	d.files()
	d.tls(time.Now())
	if !d.askAgent(ctx, client) {
		d.disk(freeBytes(c.DataDir))
	}
	d.bootstrap(ctx, reacher{net.DefaultResolver.LookupIP}.reach)
	return d.findings
}

// DiagnoseRemote is Diagnose for an agent on another host. It makes only the checks that need nothing but the agent's answers.
func DiagnoseRemote(ctx context.Context, client *client.Client) []Finding {
	d := diagnosis{config: config.Default(), remote: true}
	d.askAgent(ctx, client)
	return d.findings
}

// diagnosis gathers findings.
type diagnosis struct {
	config    config.Config
	version   string
	remote    bool                                                                         // the agent runs on another host, and config has only the defaults
	identify  func(ctx context.Context, network, address string) (record.PublicKey, error) // nil: cannot tell
	connected bool                                                                         // the agent has a connection to a peer
	findings  []Finding

	// envDir is where the agent looks for .env files. It is empty unless config is the system's, because a copy has no such files beside it.
	envDir string
}

func (d *diagnosis) ok(check, format string, args ...any) {
	d.findings = append(d.findings, Finding{check, SeverityOK, fmt.Sprintf(format, args...), ""})
}

func (d *diagnosis) warn(check, hint, format string, args ...any) {
	d.findings = append(d.findings, Finding{check, SeverityWarn, fmt.Sprintf(format, args...), hint})
}

func (d *diagnosis) fail(check, hint, format string, args ...any) {
	d.findings = append(d.findings, Finding{check, SeverityFail, fmt.Sprintf(format, args...), hint})
}

// files checks the configuration, the keys and the data directory.
func (d *diagnosis) files() {
	c := &d.config
	if c.Network == "" {
		d.fail("config", "syncagent init makes a network, syncagent join TOKEN makes this host part of one",
			"%s names no network", c.File)
	} else {
		d.ok("config", "%s", c.File)
	}
	switch _, err := keys.Load(c.IdentityFile()); {
	case errors.Is(err, fs.ErrPermission):
		d.warn("identity", "run doctor as the agent's user", "%s cannot be read by this user", c.IdentityFile())
	case err != nil:
		e := kv.ErrorOf(err)
		d.fail("identity", e.Hint, "%s", e.Message)
	default:
		d.ok("identity", "%s", c.IdentityFile())
	}
	if _, err := os.Lstat(c.AdminKeyFile()); err == nil {
		d.warn("admin-key", "move it to an admin's machine, and name it there with SYNCAGENT_ADMIN_KEY or --admin-key FILE",
			"%s is still on this host: anyone who takes over the host controls the network", c.AdminKeyFile())
	}
	d.permissions()
	if why := RemoteDisk(c.DataDir); why != "" {
		d.fail("data-dir", "move it to a local disk", "%s", why)
	}
	if info, err := os.Stat(c.DataDir); err == nil && info.Mode().Perm()&0o077 != 0 {
		d.warn("data-dir", "chmod 700 "+shell.Quote(c.DataDir), "other users have access to %s (mode %04o)", c.DataDir, info.Mode().Perm())
	}
}

// permissions looks for files that let other users run commands as the agent.
func (d *diagnosis) permissions() {
	c := &d.config
	for _, file := range append([]string{c.File}, c.TriggerDirs()...) {
		info, err := stall.Read(file, func() (fs.FileInfo, error) { return os.Stat(file) })
		if errors.Is(err, stall.ErrHangs) {
			d.fail("permissions", "check the mount (findmnt, dmesg)", "%v", err)
		} else if err == nil && info.Mode().Perm()&0o022 != 0 {
			d.fail("permissions", "chmod go-w "+shell.Quote(file), "other users can write %s (mode %04o), and so choose what the agent runs", file, info.Mode().Perm())
		}
	}
	if info, err := os.Stat(c.API.Socket); err == nil && info.Mode().Perm()&0o002 != 0 {
		d.warn("permissions", "set api.socket_mode to 0660 and api.socket_group to the group that needs it", "every user of this host has the rights of the agent through %s (mode %04o)",
			c.API.Socket, info.Mode().Perm())
	}
}

// remoteDisks are file systems whose locks do not bind other hosts, by their number in statfs(2).
var remoteDisks = map[uint32]string{0x6969: "NFS", 0x517b: "SMB", 0xff534d42: "SMB", 0xfe534d42: "SMB"}

// RemoteDisk says why the file system of dir cannot hold a store, or returns "" if it can.
func RemoteDisk(dir string) string {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return "" // opening the store reports the error
	}
	return remoteDisk(dir, uint32(s.Type)) //nolint:gosec // some systems have it signed
}

func remoteDisk(dir string, kind uint32) string {
	name, remote := remoteDisks[kind]
	if !remote {
		return ""
	}
	return fmt.Sprintf("%s is on %s: two hosts could open the store at once, and damage it", dir, name)
}

// freeBytes returns how much is free on the disk of a directory, and false if that is unknown.
func freeBytes(dir string) (uint64, bool) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, false
	}
	return s.Bavail * uint64(s.Bsize), true
}

// outOfInodes reports whether no file can be made on the disk of a directory. Some file systems do not count inodes.
func outOfInodes(dir string) bool {
	var s unix.Statfs_t
	return unix.Statfs(dir, &s) == nil && s.Files > 0 && s.Ffree == 0
}

func (d *diagnosis) disk(free uint64, known bool) {
	const mib = 1 << 20
	least := uint64(d.config.Store.MinFree)
	switch {
	case !known:
		d.warn("disk", "run doctor as the agent's user", "the free space of %s is unknown", d.config.DataDir)
	case outOfInodes(d.config.DataDir):
		d.fail("disk", "remove files there; df -i counts them", "no free inodes on the disk of %s: nothing new can be stored", d.config.DataDir)
	case free < least:
		d.fail("disk", "free space, or lower store.min_free", "%d MiB free on the disk of %s, less than store.min_free (%s): writes are refused",
			free/mib, d.config.DataDir, d.config.Store.MinFree)
	case free < 2*least:
		d.warn("disk", "free space before writes are refused", "%d MiB free on the disk of %s; writes stop at %s",
			free/mib, d.config.DataDir, d.config.Store.MinFree)
	default:
		d.ok("disk", "%d MiB free on the disk of %s", free/mib, d.config.DataDir)
	}
}

// tls checks the files by which the API is served on TCP.
func (d *diagnosis) tls(now time.Time) {
	c, tls := &d.config.API, listen.TLS(d.config.API.TLS)
	if err := listen.CheckToken(c.TokenFile); err != nil && !errors.Is(err, fs.ErrPermission) {
		e := kv.ErrorOf(err)
		d.fail("token-file", e.Hint, "%s", e.Message)
	}
	if c.TLS.Listen == "" {
		return
	}
	validUntil, err := listen.CheckTLS(tls)
	switch {
	case errors.Is(err, fs.ErrPermission):
		d.warn("tls", "run doctor as the agent's user", "%v", err)
		return
	case err != nil:
		e := kv.ErrorOf(err)
		d.fail("tls", e.Hint, "%s", e.Message)
		return
	}
	soon := 0
	for _, end := range tls.Expiries() {
		if end.Soon(now) {
			soon++
			d.warn("tls", end.Hint, "%s expires on %s", end.Setting, api.UTC(end.At))
		}
	}
	if soon == 0 {
		d.ok("tls", "%s is valid until %s", c.TLS.Cert, api.UTC(validUntil))
	}
}
