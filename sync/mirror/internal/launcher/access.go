package launcher

import (
	"errors"
	"os"
	"syscall"
)

const aclAttribute = "system.posix_acl_access"

// Access says who may use a file or directory. It is comparable.
type Access struct {
	uid, gid   int
	mode       uint32 // with the type
	acl        string // empty: it has none, or that is unknown
	unknownACL bool
}

// AccessOf returns the access to an open file or directory. It may be open with O_PATH.
func AccessOf(fd int) (Access, error) {
	var status syscall.Stat_t
	if err := syscall.Fstat(fd, &status); err != nil {
		return Access{}, os.NewSyscallError("fstat", err)
	}
	acl, err := readACL(fdName(fd))
	hasNone := errors.Is(err, syscall.ENODATA) || errors.Is(err, syscall.ENOTSUP)
	return Access{uid: int(status.Uid), gid: int(status.Gid), mode: status.Mode, acl: acl, unknownACL: err != nil && !hasNone}, nil
}

func readACL(file string) (string, error) {
	size, err := syscall.Getxattr(file, aclAttribute, nil)
	if err != nil {
		return "", err
	}
	acl := make([]byte, size)
	size, err = syscall.Getxattr(file, aclAttribute, acl)
	if err != nil {
		return "", err
	}
	return string(acl[:size]), nil
}

// Give gives a new file or directory the owner, group, mode and ACL. If the process may not set one of them, others get less access, and
// never more. The owner of a directory may always fill it.
//
// It takes an open file, because Root.Chmod calls fchmodat2. An older systemd refuses that call with EPERM, and Go falls back only
// after ENOSYS.
func (a Access) Give(fd int) error {
	mode := a.mode & 0o777
	sameGroup := syscall.Fchown(fd, -1, a.gid) == nil
	if !sameGroup || !a.giveACL(fd) {
		everybody := mode & (mode >> 3) & 0o007
		mode = mode&0o700 | everybody<<3 | everybody
	}
	if a.mode&syscall.S_IFMT == syscall.S_IFDIR {
		mode |= 0o700 | a.mode&syscall.S_ISVTX
	}
	err := syscall.Fchmod(fd, mode)
	_ = syscall.Fchown(fd, a.uid, -1) // last, because only the owner may change the rest
	return os.NewSyscallError("chmod", err)
}

// giveACL reports whether there is no ACL, or the file has it now.
func (a Access) giveACL(fd int) bool {
	if a.acl == "" {
		return !a.unknownACL
	}
	return syscall.Setxattr(fdName(fd), aclAttribute, []byte(a.acl), 0) == nil
}

// AccessOfDir is AccessOf for a directory below a root.
func AccessOfDir(root *os.Root, dir string) (Access, error) {
	f, err := root.OpenFile(dir, oPath|syscall.O_DIRECTORY, 0)
	if err != nil {
		return Access{}, err
	}
	defer f.Close() //nolint:errcheck // it only names a place
	return AccessOf(int(f.Fd()))
}

// imitateDir gives a new directory the access to a model.
func imitateDir(from *os.Root, model string, to *os.Root, dir string) error {
	a, err := AccessOfDir(from, model)
	if err != nil {
		return err
	}
	f, err := to.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(a.Give(int(f.Fd())), f.Close())
}
