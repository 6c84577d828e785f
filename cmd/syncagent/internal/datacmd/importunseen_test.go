package datacmd

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// dropCapabilities makes permissions apply to the calling goroutine, also for root. Its thread ends with it.
func dropCapabilities(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()
	var none [2]unix.CapUserData
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
		t.Fatal(err)
	}
}

func TestImportWithPatternsKeepsValuesWhereItCannotLook(t *testing.T) {
	unreadable := func(name string) error { return os.Mkdir(name, 0) }
	link := func(name string) error { return os.Symlink("missing", name) }
	for what, c := range map[string]struct {
		create func(name string) error // nil: the input is an archive with a link
		flag   string
		stored string // beside /app/a.pem and /app/old.pem
		kept   bool
		said   string
	}{
		"unreadable directory":     {unreadable, "-v", "/app/sub/b.pem", true, `left out "sub": permission denied`},
		"the same without a value": {unreadable, "-v", "/app/other/b.pem", false, `cannot read the directory "sub"`},
		"link to nothing":          {link, "--follow-links", "/app/sub/b.pem", true, `left out "sub": a symbolic link to nothing`},
		"link that is not taken":   {link, "-v", "/app/sub/b.pem", true, `left out "sub": symbolic links are not followed`},
		"link without a value":     {link, "-v", "/app/other/b.pem", false, ""},
		"link in an archive":       {nil, "-v", "/app/sub/b.pem", true, `left out "sub": symbolic links are not followed`},
	} {
		t.Run(what, func(t *testing.T) {
			agent := clitest.NewAgent()
			for _, path := range []string{"/app/a.pem", "/app/old.pem", c.stored} {
				agent.Set(&apiv1.Entry{Path: path})
			}
			source := "-"
			var archive bytes.Buffer
			w := tar.NewWriter(&archive)
			err := errors.Join(w.WriteHeader(&tar.Header{Name: "a.pem", Mode: 0o644}),
				w.WriteHeader(&tar.Header{Name: "sub", Typeflag: tar.TypeSymlink, Linkname: "missing"}), w.Close())
			if c.create != nil {
				source = t.TempDir()
				err = errors.Join(os.WriteFile(filepath.Join(source, "a.pem"), nil, 0o600), c.create(filepath.Join(source, "sub")))
			}
			if err != nil {
				t.Fatal(err)
			}
			args := []string{"--socket", clitest.ServeKV(t, agent), "import", source, "/app", "--include", "*.pem", "--delete", c.flag}
			dropCapabilities(t)
			var stderr strings.Builder
			code := run(t.Context(), args, &archive, io.Discard, &stderr)
			paths := agent.Paths()
			if slices.Contains(paths, c.stored) != c.kept || slices.Contains(paths, "/app/old.pem") {
				t.Errorf("the store has %q", paths)
			}
			if (code == cli.ExitOK) == strings.HasPrefix(c.said, "left out") || !strings.Contains(stderr.String(), c.said) {
				t.Errorf("exit code %d: %s", code, &stderr)
			}
		})
	}
}
