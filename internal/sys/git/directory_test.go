package git

import (
	"fmt"
	"strings"
	"testing"
)

func TestIndexAgreesWithGit(t *testing.T) {
	slow(t)
	t.Parallel()
	const change = `
		seq 100 199 | sed s,^,d/, | xargs git rm -q
		for n in $(seq 200 340) 7; do echo changed >d/$n; done; echo >d/new; chmod +x d/9; git add .`
	for name, script := range map[string]string{
		"split":           "git config splitIndex.maxPercentChange 100; git update-index --split-index;" + change,
		"split version 4": "git config splitIndex.maxPercentChange 100; git update-index --index-version 4 --split-index;" + change,
		"split unchanged": "git update-index --split-index",
		"missing":         "mv .git/index .git/moved; export GIT_INDEX_FILE=.git/moved",
		"sparse":          "git sparse-checkout set --sparse-index d/e",
	} {
		for _, format := range []string{"sha1", "sha256"} {
			dir := t.TempDir()
			want := shell(t, dir, "make . --object-format="+format+`
				mkdir -p d/e d/f/g; for n in $(seq 400) e/a f/g/b; do echo >d/$n; done; save .
				`+script+"; git ls-files --format='%(objectmode) %(objectname) %(path)'")
			in, _ := new(Checkouts).Find(dir)
			all, err := in.index()
			var got []string
			for _, e := range all {
				got = append(got, fmt.Sprintf("%o %s %s", uint32(e.Mode), e.Hash, e.Name))
			}
			if err != nil || strings.Join(got, "\n") != want {
				t.Errorf("%s with %s: the %d entries are not those of git: %v", name, format, len(got), err)
			}
		}
	}
}

func TestIgnoresAgreesWithGit(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", dir+"/xdg")
	t.Setenv("GIT_CONFIG_GLOBAL", "/dev/null")
	names := strings.Fields("a.log keep.log d/a.log d/b.log d/forced.log top d/top build/keep d/build d/x/y/z.gen local mine #hash d/page d/new")
	ignored := shell(t, dir, `
		mkdir -p xdg/git; echo mine >xdg/git/ignore
		make repo; cd repo; mkdir -p build d/x/y .git/info; echo local >.git/info/exclude
		printf '# why\r\n*.log\r\n!keep.log\n/top\nbuild/\n!build/keep\nd/**/*.gen\n\\#hash\n' >.gitignore; echo '!b.log' >d/.gitignore
		for name in '`+strings.Join(names, "' '")+`'; do echo >$name; done
		git add -f d/forced.log; git ls-files --others --ignored --exclude-standard`)
	d, err := new(Checkouts).Directory(dir + "/repo")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if got, want := d.Ignores(name, false), strings.Contains("\n"+ignored+"\n", "\n"+name+"\n"); got != want {
			t.Errorf("%s is ignored: %t, want %t", name, got, want)
		}
	}
}

func TestHasLocalCRLF(t *testing.T) {
	slow(t)
	t.Setenv("GIT_CONFIG_GLOBAL", "/dev/null")
	const (
		again    = "; save .; rm d/page; git checkout -q d/page"
		autocrlf = "git config core.autocrlf true"
		edit     = `; printf 'more\r\n' >>d/page`
	)
	attributes := func(lines string) string { return "printf '" + lines + "\n' >.gitattributes;" }
	for script, want := range map[string]bool{
		":" + again:             false,
		":" + again + edit:      false,
		autocrlf + again:        true,
		autocrlf + again + edit: true,
		`printf 'page\r\n' >d/page; save .;` + autocrlf + again:                           false,
		`printf 'page\r\n' >d/page; git config core.autocrlf input; save .`:               true,
		`printf '\0\r\n' >d/page;` + autocrlf + again + edit:                              false,
		"seq 100000 >d/page;" + autocrlf + again:                                          true,
		"mkdir -p .git/info; echo '* eol=crlf' >.git/info/attributes" + again:             true,
		attributes("* text") + "git config core.eol crlf" + again:                         true,
		attributes("* -text") + autocrlf + again + edit:                                   false,
		attributes(`* eol=lf\npa* text eol=crlf`) + ":" + again:                           false,
		attributes(`"/d/page" eol=crlf`) + ":" + again + edit:                             false,
		attributes(`[attr]dos text eol=crlf\nd/** dos`) + ":" + again:                     false,
		attributes(`* eol=crlf\npage !eol`) + autocrlf + again:                            true,
		attributes(`d eol=crlf\n/d eol=crlf\nd/ eol=crlf\n""`) + autocrlf + again:         true,
		attributes("* eol=lf") + "echo 'page eol=crlf' >d/.gitattributes" + again:         false,
		attributes("* eol=crlf") + ":" + again + "; git sparse-checkout set --no-cone /d": false,
	} {
		dir := t.TempDir()
		shell(t, dir, "make .;"+script)
		if got := new(Checkouts).HasLocalCRLF(dir + "/d/page"); got != want {
			t.Errorf("after %s: %t", script, got)
		}
	}
}
