package safepath

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/mountpoint"
)

// user is an untrusted user, or a set of them, who can change something. The zero value means that there is none.
type user struct {
	name string // such as "user 1000" or "group 50"
	how  string // a sentence, such as "user 1000 owns /srv/app"
	uid  int    // 0 for a set of users
}

func (u user) owns(p place) bool { return u.uid != 0 && u.uid == int(p.stat().Uid) }

func (p place) stat() *syscall.Stat_t {
	return p.info.Sys().(*syscall.Stat_t) //nolint:forcetypeassert // Linux has no other
}

func (p place) untrustedOwner() user {
	uid := int(p.stat().Uid)
	if uid == 0 || uid == os.Geteuid() {
		return user{}
	}
	name := fmt.Sprintf("user %d", uid)
	return user{name: name, how: name + " owns " + p.path, uid: uid}
}

// whoWrites returns an untrusted user who can write a file, or change the names in a directory.
func (p place) whoWrites() user {
	owner, mode := p.untrustedOwner(), p.info.Mode()
	if owner != (user{}) || mode&0o022 == 0 || p.isReadOnlyVolume() {
		return owner
	}
	var name string
	switch gid := int(p.stat().Gid); {
	case mode&0o002 != 0:
		name = "any user"
	case p.hasACL(): // the bits of the group are the mask of the list
		name = "a user in its access control list"
	case gid == 0, gid == os.Getegid() && os.Geteuid() != 0: // with a umask of 002, each user has a group of their own
		return user{}
	default:
		name = fmt.Sprintf("group %d", gid)
	}
	return user{name: name, how: name + " can write " + p.path}
}

// whoReplaces returns an untrusted user who can put something else in the place of an entry of this directory.
func (p place) whoReplaces(entry place) user {
	if p.info.Mode()&fs.ModeSticky != 0 { // as in /tmp: only the owners of the directory and of the entry can
		return cmp.Or(p.untrustedOwner(), entry.untrustedOwner())
	}
	return p.whoWrites()
}

func (p place) hasACL() bool {
	size, err := unix.Lgetxattr(p.path, "system.posix_acl_access", nil)
	return err == nil && size > 0
}

// isReadOnlyVolume reports whether a directory is the top of a read-only mount. Kubernetes mounts a ConfigMap that way, with mode 0777.
// Other places in a read-only mount prove nothing, since systemd shows a service the whole host as read-only.
func (p place) isReadOnlyVolume() bool {
	var mount unix.Statfs_t
	if !p.info.IsDir() || unix.Fstatfs(p.fd(), &mount) != nil || mount.Flags&unix.ST_RDONLY == 0 {
		return false
	}
	top, _ := mountpoint.Is(p.fd())
	return top
}

func (p place) inProc() bool {
	var mount unix.Statfs_t
	return unix.Fstatfs(p.fd(), &mount) == nil && mount.Type == unix.PROC_SUPER_MAGIC
}

// privileged reports whether the process is root, or has a capability that overrides the permissions of files.
func privileged() bool {
	const overFiles = 1<<unix.CAP_CHOWN | 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_DAC_READ_SEARCH | 1<<unix.CAP_FOWNER
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return os.Geteuid() == 0 || err != nil || sets[0].Effective&overFiles != 0
}
