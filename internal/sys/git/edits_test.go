package git

import "testing"

func TestEdited(t *testing.T) {
	slow(t)
	t.Parallel()
	base := t.TempDir()
	shell(t, base, `make sub; save sub; make repo; echo '*.log' >repo/.gitignore; ln -s page repo/d/link; git -C repo submodule -q add ../sub d/sub; save repo`)
	for script, want := range map[string]bool{
		"":                                   false,
		"echo >run; echo >d.new; echo >d0":   false,
		"echo >d/a.log; mkdir d/empty":       false,
		`printf 'page\r\n' >d/page`:          false,
		"git submodule -q deinit d/sub":      false,
		"echo PAGE >d/page":                  true,
		"echo PAGE >d/page; git add d":       true,
		"rm d/page":                          true,
		"git rm -q d/page":                   true,
		"git update-index --chmod=+x d/page": true,
		"mkdir d/e; echo >d/e/new":           true,
		"echo >d/a.log; git add -f d/a.log":  true,
		"ln -sf other d/link":                true,
		"echo >d/sub/run":                    true,
		"save d/sub":                         true,
		"git switch -q --orphan o; mkdir -p d; echo >d/new": true,
	} {
		dir := t.TempDir()
		shell(t, dir, "cp -a "+base+"/repo/. .;"+script)
		if got, err := new(Checkouts).Edited(dir + "/d"); got != want || err != nil {
			t.Errorf("after %q, edited is %t: %v", script, got, err)
		}
	}
}
