package mirror

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"syncagent/sync/trigger"
)

func TestExactlyTheReadersOfTheDirectoryCanReadTheVariable(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("it needs another user")
	}
	b := checkedBench(t, "true")
	above := filepath.Dir(b.dir)
	must(t, os.Chmod(filepath.Dir(above), 0o755))
	b.src.write(put("/p/d/public", "1"), putMode("/p/d/key", "secret", 0o600))
	b.mustOnce()
	b.opt.Check = shell(`test -d "$SYNCAGENT_STAGED"`)
	for n, c := range []struct {
		above, dir os.FileMode
		group      int
		want       string
	}{{0o755, 0o755, 0, "1"}, {0o700, 0o755, 0, ""}, {0o711, 0o750, 0, ""}, {0o711, 0o750, 4242, "1"}} {
		must(t, os.Chmod(above, c.above), os.Chmod(b.dir, c.dir), os.Chown(b.dir, 0, c.group))
		b.src.write(put("/p/a", fmt.Sprint("change ", n)))
		m := b.mirror()
		m.run = func(ctx context.Context, command trigger.Command, stdin []byte, env []string) trigger.Result {
			staged := strings.TrimPrefix(env[0], "SYNCAGENT_STAGED=")
			daemon := exec.Command("cat", staged+"/d/public", staged+"/d/key")
			daemon.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4242, Gid: 4242}}
			if read, _ := daemon.Output(); string(read) != c.want {
				t.Errorf("%+v: another user reads %q", c, read)
			}
			return runCommand(ctx, command, stdin, env)
		}
		must(t, m.Once(t.Context()))
	}
}
