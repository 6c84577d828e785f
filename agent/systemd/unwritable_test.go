//go:build linux && !client

package systemd

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestSandboxNamesWhatTheUnitLacks(t *testing.T) {
	top := t.TempDir()
	if err := errors.Join(os.Mkdir(top+"/a b", 0o700), os.Symlink("a b", top+"/link")); err != nil {
		t.Fatal(err)
	}
	const strict = "ProtectSystem=strict\nProtectHome=read-only\n"
	for _, tc := range []struct {
		shown, dir string
		owns       bool
		want       string
	}{
		{strict, "TOP/new", false, "chown.*ReadWritePaths"},
		{strict, "TOP", true, "^add ReadWritePaths"},
		{strict + "ReadWritePaths=-TOP", "TOP/new", true, "^$"},
		{strict + "ReadWritePaths=-TOP", "TOP", false, "chown [^,]*$"},
		{strict + "ReadWritePaths=-TOP/new", "TOP/new", true, "mkdir"},
		{strict + `ReadWritePaths=/usr "-TOP/a b"`, "TOP/link/new", true, "^$"},
		{strict + "RuntimeDirectory=syncagent", "/run/syncagent/conf", false, "^$"},
		{strict + "BindPaths=TOP/link/new", "TOP/link/new", false, "^$"},
		{"ProtectHome=yes\nReadWritePaths=/home", "/home/ann/conf", true, "another place"},
		{"PrivateTmp=yes", "/tmp/conf", true, "another place"},
		{"ProtectSystem=no", "/etc/conf", true, "^$"},
	} {
		box := sandboxOf(strings.ReplaceAll(tc.shown, "TOP", top))
		got := box.obstacle(strings.ReplaceAll(tc.dir, "TOP", top), func(string) bool { return tc.owns })
		if !regexp.MustCompile(tc.want).MatchString(got) {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
