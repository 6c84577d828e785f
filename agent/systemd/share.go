//go:build linux && !client

package systemd

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"syncagent/agent/config"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/text/usertext"
)

// A configuration with an invitation is private to root, and the agent has to read it. It must not own the file: root's services trust
// the admins that are named there. Nor should its group read it, because that has every user who may run commands. So the agent's user
// gets an entry in the file's access control list, and the group is only for file systems without such lists.

const maxInvitationFile = 64 << 10

// Share lets the service's user read a configuration file, and the file of its invitation. It does nothing unless root calls it for
// the service's own configuration. It grants what it can, also if the configuration is invalid, so that the agent can say why.
func (s Service) Share(file string) error {
	u := s.otherUser()
	if u == nil || !s.Reads(file) {
		return nil
	}
	if err := share(file, u, nil); err != nil {
		return err
	}
	cfg, err := config.Load(file, nil)
	if err != nil || cfg.InvitationPath == "" {
		return nil //nolint:nilerr // the agent reports it
	}
	// Only an invitation: where the agent may edit its configuration, it could otherwise name any file of root.
	err = share(cfg.InvitationPath, u, func(f *os.File) error {
		text, err := usertext.Read(f, maxInvitationFile)
		if err == nil {
			_, err = cfg.ParseInvitation(string(text))
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) { // a member needs none
		return nil
	}
	return err
}

// share lets a user read a file, if the user cannot and check agrees. Check may be nil.
func share(name string, u *user.User, check func(*os.File) error) error {
	readable := withFileRights(u, nil, func() error { return tryOpen(name) })
	if !errors.Is(readable, fs.ErrPermission) {
		return readable
	}
	f, err := safepath.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	if check != nil {
		err = check(f.File)
	}
	if err == nil {
		err = grantRead(f.File, u)
	}
	if err != nil {
		return fmt.Errorf("let the user %s read %s: %w", u.Username, name, err)
	}
	return nil
}

func grantRead(f *os.File, u *user.User) error {
	uid, errUser := strconv.Atoi(u.Uid)
	gid, errGroup := strconv.Atoi(u.Gid)
	info, errStat := f.Stat()
	if err := errors.Join(errUser, errGroup, errStat); err != nil {
		return err
	}
	list := listOfMode(info.Mode())
	raw := make([]byte, maxListBytes)
	n, err := unix.Fgetxattr(int(f.Fd()), listAttribute, raw)
	switch {
	case errors.Is(err, unix.ENOTSUP):
		if err := f.Chown(-1, gid); err != nil {
			return err
		}
		return f.Chmod(info.Mode().Perm()&^0o070 | 0o040)
	case err == nil:
		list = parseList(raw[:n])
	case !errors.Is(err, unix.ENODATA):
		return err
	}
	return unix.Fsetxattr(int(f.Fd()), listAttribute, list.withReader(uint32(uid)).encode(), 0)
}

// The form in which Linux keeps an access control list, from linux/posix_acl_xattr.h.
const (
	listAttribute = "system.posix_acl_access"
	listVersion   = 2
	maxListBytes  = 64 << 10
	entryBytes    = 8

	tagOwner, tagUser, tagOwningGroup, tagMask, tagOthers = 0x01, 0x02, 0x04, 0x10, 0x20

	noID    = 1<<32 - 1
	mayRead = 4
)

type accessEntry struct {
	tag, rights uint16
	id          uint32
}

type accessList []accessEntry

func listOfMode(mode fs.FileMode) accessList {
	return accessList{{tagOwner, uint16(mode >> 6 & 7), noID}, {tagOwningGroup, uint16(mode >> 3 & 7), noID}, {tagOthers, uint16(mode & 7), noID}}
}

func parseList(raw []byte) (list accessList) {
	le := binary.LittleEndian
	for raw = raw[min(len(raw), 4):]; len(raw) >= entryBytes; raw = raw[entryBytes:] {
		list = append(list, accessEntry{le.Uint16(raw), le.Uint16(raw[2:]), le.Uint32(raw[4:])})
	}
	return list
}

func (list accessList) encode() []byte {
	le := binary.LittleEndian
	raw := le.AppendUint32(nil, listVersion)
	for _, e := range list {
		raw = le.AppendUint32(le.AppendUint16(le.AppendUint16(raw, e.tag), e.rights), e.id)
	}
	return raw
}

// withReader returns a list in which a user may read, and all others may do what they could. The mask has to allow reading for that, so
// it is applied to the entries first: `chmod 600` only closes the mask.
func (list accessList) withReader(uid uint32) (next accessList) {
	mask := uint16(7)
	if i := slices.IndexFunc(list, func(e accessEntry) bool { return e.tag == tagMask }); i >= 0 {
		mask = list[i].rights
	}
	newMask := uint16(mayRead)
	for _, e := range list {
		if e.tag == tagMask || e.tag == tagUser && e.id == uid {
			continue
		}
		if e.tag != tagOwner && e.tag != tagOthers {
			e.rights &= mask
			newMask |= e.rights
		}
		next = append(next, e)
	}
	next = append(next, accessEntry{tagUser, mayRead, uid}, accessEntry{tagMask, newMask, noID})
	slices.SortFunc(next, func(a, b accessEntry) int { return cmp.Or(cmp.Compare(a.tag, b.tag), cmp.Compare(a.id, b.id)) })
	return next
}
