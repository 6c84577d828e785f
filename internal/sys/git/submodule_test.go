package git

import (
	"path/filepath"
	"testing"
)

func TestStaleSubmodule(t *testing.T) {
	slow(t)
	t.Parallel()
	base := t.TempDir()
	shell(t, base, `make sub; save sub; save sub second; make repo; git -C repo submodule -q add ../sub sub; save repo`)
	const unfetched = "git update-index --cacheinfo 160000,1111111111111111111111111111111111111111,sub"
	for script, want := range map[string]bool{
		"":                             false,
		"save sub ahead":               false,
		"git -C sub checkout -q HEAD~": true,
		"git -C sub checkout -q HEAD~; git add sub":     false,
		"git -C sub checkout -q HEAD~; save sub beside": false,
		unfetched: true,
		"rm -rf sub; git clone -q --depth 1 file://" + base + "/sub;" + unfetched: false,
	} {
		dir := t.TempDir()
		shell(t, dir, "cp -a "+base+"/repo/. .;"+script)
		c := &Checkouts{}
		if got := c.StaleSubmodule(dir + "/sub/d/gone/page"); (filepath.Base(got) == "sub") != want {
			t.Errorf("after %q, the stale submodule is %q", script, got)
		}
		if got := c.StaleSubmodule(dir + "/d/page"); got != "" {
			t.Errorf("after %q, a file outside of it is in %q", script, got)
		}
	}
}
