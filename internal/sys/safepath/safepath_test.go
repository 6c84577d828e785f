package safepath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const app, other = 1234, 1235

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// host makes a tree with directories and links of root and of two users, and returns its top.
func host(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can make files of other users")
	}
	top, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	for _, d := range []struct {
		name     string
		uid, gid int
		mode     fs.FileMode
	}{
		{"etc", 0, 0, 0o755}, {"app", app, app, 0o755}, {"app/release", app, app, 0o755}, {"app/by-root", 0, 0, 0o755}, {"other", other, other, 0o755},
		{"tmp", 0, 0, 0o777 | fs.ModeSticky}, {"open", 0, 0, 0o777}, {"staff", 0, 50, 0o775}, {"wheel", 0, 0, 0o775},
	} {
		dir := filepath.Join(top, d.name)
		must(t, os.MkdirAll(dir+"/conf", 0o755))
		must(t, errors.Join(os.WriteFile(dir+"/conf/file", []byte(d.name), 0o644), os.Chown(dir, d.uid, d.gid), os.Chmod(dir, d.mode)))
	}
	for _, l := range []struct {
		name, target string
		uid          int
	}{
		{"of-root", "etc", 0}, {"loop", "loop", 0}, {"through-app", "app/to-etc", 0}, {"of-app", "etc", app},
		{"app/current", "release", app}, {"app/to-etc", top + "/etc", app}, {"app/up", "../etc", app}, {"app/to-other", "../other", app},
		{"app/to-roots", "by-root", app}, {"app/twice", "to-etc", app}, {"app/nowhere", "../etc/new", app},
		{"app/roots-inside", "by-root", 0}, {"app/roots-outside", "../etc", 0},
		{"tmp/of-root", "../etc", 0}, {"tmp/of-app", "../etc", app}, {"open/of-root", "../etc", 0}, {"staff/of-root", "../etc", 0},
	} {
		link := filepath.Join(top, l.name)
		must(t, errors.Join(os.Symlink(l.target, link), os.Lchown(link, l.uid, l.uid)))
	}
	return top
}

func TestLinksOfOtherUsers(t *testing.T) {
	top := host(t)
	for dir, followed := range map[string]bool{
		"etc": true, "of-root": true, "app/current": true, "app/roots-inside": true, "tmp/of-root": true, "app/current/../by-root": true,
		"of-app": false, "app/to-etc": false, "app/up": false, "app/to-other": false, "app/to-roots": false, "app/twice": false,
		"through-app": false, "app/roots-outside": false, "tmp/of-app": false, "open/of-root": false, "staff/of-root": false,
	} {
		t.Run(dir, func(t *testing.T) {
			conf, made := top+"/"+dir+"/conf", "/"+strings.ReplaceAll(dir, "/", "-")
			root, errRoot := OpenRoot(conf)
			file, errFile := Open(conf + "/file")
			for call, err := range map[string]error{"OpenRoot": errRoot, "Open": errFile, "Check": Check(conf + "/missing"), "MkdirAll": MkdirAll(conf+made, 0o755)} {
				if _, refused := errors.AsType[*LinkError](err); refused == followed || followed && err != nil {
					t.Errorf("%s: %v; want followed %v", call, err, followed)
				}
			}
			if _, err := os.Stat(conf + made); (err == nil) != followed {
				t.Errorf("the new directory: %v", err)
			}
			if errRoot == nil && errFile == nil {
				must(t, errors.Join(root.Close(), file.Close()))
			}
		})
	}
}

func TestNothingIsCreatedBehindADanglingLink(t *testing.T) {
	top := host(t)
	if err := MkdirAll(top+"/app/nowhere/dir", 0o755); err == nil {
		t.Error("no error")
	}
	if _, err := os.Lstat(top + "/etc/new"); err == nil {
		t.Error("the target of the link was created")
	}
}

// exposure returns File.Exposed for a path of any type.
func exposure(path string) (string, error) {
	w, err := walk(path, 0)
	if err != nil {
		return "", err
	}
	return w.exposure(), w.close()
}

func TestExposed(t *testing.T) {
	top := host(t)
	must(t, errors.Join(os.WriteFile(top+"/etc/of-app", nil, 0o644), os.Chown(top+"/etc/of-app", app, app)))
	must(t, errors.Join(os.WriteFile(top+"/etc/open", nil, 0o644), os.Chmod(top+"/etc/open", 0o666)))
	for file, want := range map[string]string{
		"etc/conf/file": "", "of-root/conf/file": "", "tmp/conf/file": "", "wheel/conf/file": "",
		"etc/of-app": "user 1234 owns /etc/of-app", "etc/open": "any user can write /etc/open", "app/by-root/conf/file": "user 1234 owns /app",
		"open/conf/file": "any user can write /open", "staff/conf/file": "group 50 can write /staff", "tmp": "any user can write /tmp",
	} {
		got, err := exposure(top + "/" + file)
		if got = strings.ReplaceAll(got, top, ""); err != nil || got != want {
			t.Errorf("%s: %q (%v), want %q", file, got, err, want)
		}
	}
}

func TestAccessControlListExposes(t *testing.T) {
	file := host(t) + "/etc/conf/file"
	list := "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x06\x00\xd2\x04\x00\x00" + // u::rw, u:1234:rw
		"\x04\x00\x04\x00\xff\xff\xff\xff" + "\x10\x00\x06\x00\xff\xff\xff\xff" + "\x20\x00\x04\x00\xff\xff\xff\xff" // g::r, m::rw, o::r
	if err := unix.Setxattr(file, "system.posix_acl_access", []byte(list), 0); err != nil {
		t.Skip("no access control lists here:", err)
	}
	if got, err := exposure(file); err != nil || !strings.Contains(got, "access control list") {
		t.Errorf("got %q, %v", got, err)
	}
}

// A directory and a link change places all the time. Whatever is opened must be the directory.
func TestLinkThatAppearsBetweenCheckAndUse(t *testing.T) {
	top := host(t)
	done := make(chan struct{})
	var swapping sync.WaitGroup
	defer swapping.Wait()
	defer close(done)
	swapping.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				_ = unix.Renameat2(unix.AT_FDCWD, top+"/app/release", unix.AT_FDCWD, top+"/app/to-etc", unix.RENAME_EXCHANGE)
			}
		}
	})
	for range 3000 {
		root, err := OpenRoot(top + "/app/release/conf")
		if err != nil {
			continue
		}
		text, err := root.ReadFile("file")
		must(t, errors.Join(err, root.Close()))
		if string(text) != "app/release" {
			t.Fatalf("opened %s", text)
		}
	}
}

func TestErrorsAreThoseOfTheKernel(t *testing.T) {
	dir := t.TempDir()
	must(t, errors.Join(os.Symlink("loop", dir+"/loop"), os.WriteFile(dir+"/file", nil, 0o600), syscall.Mkfifo(dir+"/pipe", 0o600)))
	for name, want := range map[string]error{"missing": fs.ErrNotExist, "loop": syscall.ELOOP, "file/below": syscall.ENOTDIR, "pipe": ErrNotRegular} {
		if _, err := Open(dir + "/" + name); !errors.Is(err, want) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}

func TestRelativePathsAndDescriptors(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, errors.Join(MkdirAll("a/b", 0o700), os.WriteFile("a/file", nil, 0o600)))
	f, err := Open("a/b/../file")
	must(t, err)
	defer f.Close()
	must(t, os.Remove("a/file"))
	again, err := Open(fmt.Sprintf("/dev/fd/%d", f.Fd())) // as a shell passes a here-document
	must(t, err)
	must(t, again.Close())
}

func TestPipeBehindALinkOfAnotherUser(t *testing.T) {
	top := host(t)
	must(t, syscall.Mkfifo(top+"/etc/pipe", 0o600))
	reader, err := os.OpenFile(top+"/etc/pipe", os.O_RDONLY|syscall.O_NONBLOCK, 0)
	must(t, err)
	defer reader.Close()
	pipe, err := OpenDevice(top + "/of-root/pipe")
	must(t, err)
	must(t, pipe.Close())
	if _, err := OpenDevice(top + "/app/to-etc/pipe"); !errors.As(err, new(*LinkError)) {
		t.Errorf("got %v", err)
	}
}
