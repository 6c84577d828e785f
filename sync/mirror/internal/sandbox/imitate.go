package sandbox

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

const aclAttribute = "system.posix_acl_access"

// Imitate gives a file or directory the owner, group, mode and ACL of a model, which may be open with O_PATH. If the process may not
// set one of them, others get less access than the model gives, and never more. The owner of a directory may always fill it.
//
// It takes open files, because Root.Chmod calls fchmodat2. An older systemd refuses that call with EPERM, and Go falls back only
// after ENOSYS.
func Imitate(model, f *os.File) error {
	info, err := model.Stat()
	if err != nil {
		return err
	}
	owner, mode := info.Sys().(*syscall.Stat_t), info.Mode().Perm()
	sameGroup := f.Chown(-1, int(owner.Gid)) == nil
	if !sameGroup || !copyACL(model, f) {
		everybody := mode & (mode >> 3) & 0o007
		mode = mode&0o700 | everybody<<3 | everybody
	}
	if info.IsDir() {
		mode |= 0o700 | info.Mode()&fs.ModeSticky
	}
	err = f.Chmod(mode)
	_ = f.Chown(int(owner.Uid), -1) // last, because only the owner may change the rest
	return err
}

// copyACL reports whether the model has no ACL, or f has it now.
func copyACL(model, f *os.File) bool {
	size, err := unix.Getxattr(fdPath(model), aclAttribute, nil)
	if err != nil {
		return errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP)
	}
	acl := make([]byte, size)
	size, err = unix.Getxattr(fdPath(model), aclAttribute, acl)
	return err == nil && unix.Fsetxattr(int(f.Fd()), aclAttribute, acl[:size], 0) == nil
}

// ImitateDir is Imitate for two directories.
func ImitateDir(from *os.Root, model string, to *os.Root, dir string) error {
	a, err := from.OpenFile(model, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	b, err := to.Open(dir)
	if err != nil {
		return errors.Join(err, a.Close())
	}
	return errors.Join(Imitate(a, b), a.Close(), b.Close())
}
