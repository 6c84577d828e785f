package lives

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// wantModes requires the modes of files in bob's mirror.
func (d *deployers) wantModes(when string, want map[string]fs.FileMode) {
	d.t.Helper()
	d.agree(d.hosts...)
	time.Sleep(5 * time.Second)
	for name, mode := range want {
		info, err := os.Stat(filepath.Join(d.bob.dir, "out", name))
		must(d.t, err)
		if info.Mode() != mode {
			d.t.Errorf("%s: %s has mode %04o, want %04o", when, name, info.Mode(), mode)
		}
	}
}

func TestRecognisedKeyStaysReadableForTheGroupInEveryCommand(t *testing.T) {
	t.Parallel()
	withDeployers(t, `file_mode: "0640"`, func(d *deployers) {
		job := filepath.Join(d.dir, "job.key")
		line := strings.TrimSpace(d.ann.run("id", "new", "job", "--out", job).stdout)
		d.ann.run("acl", "admit", line, "--group", "@hosts", "--admin-key", filepath.Join(d.dir, "fleet", "admin.key"))
		d.ann.run("put", "/app/put", "1"+madeUpKey)
		d.ann.run("put", "/app/signed", "1"+madeUpKey, "--key", job)
		d.ann.run("put", "/app/named", "1"+madeUpKey, "--mode", "0600")
		d.ann.run("put", "/app/file", "@"+d.newFile("key", "1"+madeUpKey))
		d.ann.run(d.deploy(values{"imported": "1" + madeUpKey, "large": large(madeUpKey)}, "/app", "")...)
		d.ann.run("cp", "/app/put", "/app/copy")
		all := map[string]fs.FileMode{"put": 0o640, "signed": 0o640, "imported": 0o640, "large": 0o640, "copy": 0o640, "named": 0o600, "file": 0o600}
		d.wantModes("at first", all)

		before := time.Now()
		time.Sleep(time.Second)
		d.bob.run("put", "/app/put", "2"+madeUpKey)
		d.bob.run("put", "/app/signed", "2"+madeUpKey, "--key", job)
		d.bob.run("put", "/app/named", "2"+madeUpKey)
		d.bob.run(d.deploy(values{"imported": "2" + madeUpKey, "large": large("2" + madeUpKey)}, "/app", "")...)
		d.bob.run("rm", "/app/copy")
		d.wantModes("after renewals", map[string]fs.FileMode{"put": 0o640, "signed": 0o640, "imported": 0o640, "large": 0o640, "named": 0o600})

		d.ann.run("restore", "/app", "--at", before.Format(time.RFC3339Nano), "--yes")
		d.wantModes("after a restore", all)

		dir := d.deploy(values{"put": "3" + madeUpKey, "rolled": "3" + madeUpKey}, "/app", "")[1]
		d.ann.run("rollout", "start", "/app", "--from", dir, "-y")
		d.wantModes("after a rollout", map[string]fs.FileMode{"put": 0o640, "rolled": 0o640})

		d.ann.run("import", dir, "/app", "--mode", "0600")
		d.wantModes("with a named mode", map[string]fs.FileMode{"put": 0o600, "rolled": 0o600})
	})
}

func TestWaitAndStatusNameAModeThatFileModeLimits(t *testing.T) {
	t.Parallel()
	withDeployers(t, `file_mode: "0600"`, func(d *deployers) {
		for _, flags := range [][]string{nil, {"--for", "mirrored"}} {
			put := append([]string{"put", "/app/htpasswd", "x", "--mode", "0644", "--wait", "all"}, flags...)
			d.want(d.ann.try(put...), cli.ExitOK, "on ann.*bob.*file_mode.*: /app/htpasswd\n")
		}
		if r := d.ann.run("put", "/app/plain", "x", "--wait", "all"); r.stderr != "" {
			t.Error(r)
		}
		if r := d.bob.run("status"); !strings.Contains(r.stdout, "htpasswd") {
			t.Error(r)
		}
	})
}

func TestOpenedDirectoryOpensNoValueThatWasPrivateBefore(t *testing.T) {
	t.Parallel()
	withDeployers(t, "drift: restore", func(d *deployers) {
		d.ann.run("put", "/app/secret", "x", "--mode", "0600")
		d.ann.run("rm", "/app/secret")
		dir := d.deploy(values{"page": "1", "secret": "1"}, "/app", "")[1]
		for _, c := range []struct{ dir, page fs.FileMode }{{0o700, 0o600}, {0o755, 0o644}, {0o750, 0o640}} {
			must(t, os.Chmod(dir, c.dir))
			d.ann.run("mirror", "/app", dir, "--mode", "push", "--once", "--state-dir", dir+".state")
			d.wantModes(c.dir.String(), map[string]fs.FileMode{"page": c.page, "secret": 0o600})
		}
	})
}
