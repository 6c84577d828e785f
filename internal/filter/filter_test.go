package filter

import (
	"regexp"
	"strings"
	"testing"
)

func TestPatterns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		include, exclude []string
		path             string
		want             bool
	}{
		{nil, nil, "a/b", true},
		{nil, []string{"*.tmp"}, "a/b.tmp", false},
		{nil, []string{"*.tmp"}, "a/b.tmp/c", false},
		{nil, []string{"*.tmp"}, "a/b.tmpx", true},
		{nil, []string{"/a"}, "a/b", false},
		{nil, []string{"/a"}, "b/a", true},
		{nil, []string{"a/*/c"}, "a/x/c/d", false},
		{nil, []string{"a/*/c"}, "a/x/y/c", true},
		{nil, []string{"a/**/c"}, "a/x/y/c", false},
		{nil, []string{"a/**/c"}, "a/c", false},
		{nil, []string{"a/**"}, "a", true},
		{nil, []string{"a/**"}, "a/b", false},
		{nil, []string{"cache/"}, "x/cache/y", false},
		{[]string{"*.pem"}, nil, "x/y.pem", true},
		{[]string{"*.pem"}, nil, "x/y.key", false},
		{[]string{"web/**"}, []string{"*.key"}, "web/a.key", false},
		{[]string{"web/**"}, []string{"*.key"}, "web/a.pem", true},
		{[]string{"[a-c]?"}, nil, "b1", true},
		{[]string{"[a-c]?"}, nil, "d1", false},
		{nil, []string{"[!a-c]*"}, "d1", false},
		{nil, []string{"[!a-c]*"}, "b1", true},
		{nil, []string{" *.key\t"}, "tls.key", false},
		{nil, []string{"/certs/web/tls.key"}, "tls.key", false}, // a path of the store
		{nil, []string{"/certs/web/a/*.key"}, "a/tls.key", false},
		{nil, []string{"/certs/web/a"}, "certs/web/a", false}, // or a directory that has the same name
		{nil, []string{"/certs/web"}, "tls.key", true},
		{nil, []string{"/etc/ssl/web/tls.key"}, "tls.key", false},
		{nil, []string{"*,v", "#*#", "*~", ".#*"}, "a,v", false},
		{nil, []string{"*,v", "#*#", "*~", ".#*"}, "x/#a#", false},
		{nil, []string{`\#a`, `\!b`, `c[,]d.e`, `\*`}, "#a", false},
		{nil, []string{`\#a`, `\!b`, `c[,]d.e`, `\*`}, "!b", false},
		{nil, []string{`\#a`, `\!b`, `c[,]d.e`, `\*`}, "c,d.e", false},
		{nil, []string{`\#a`, `\!b`, `c[,]d.e`, `\*`}, "x", true},
		{nil, []string{"{id}.json"}, "{id}.json", false},
	} {
		f, err := New(c.include, c.exclude, "/certs/web", "/etc/ssl/web")
		if err != nil {
			t.Fatal(err)
		}
		if got := f.Takes(c.path); got != c.want {
			t.Errorf("include %q exclude %q: %s is taken: %v", c.include, c.exclude, c.path, got)
		}
	}
	for _, bad := range []string{"", "/", "a//b", "../a", "[", "a/[x"} {
		if CheckPattern(bad) == nil {
			t.Errorf("pattern %q was accepted", bad)
		}
	}
}

// TestForeignPatterns: what would match nothing here is refused with the form to write.
func TestForeignPatterns(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"*.{key,pem}": `"*.key", "*.pem"`, "{a,b}/c": "for each",
		"!keep.conf": `\!`, " !x": `\!`,
		"(?i)*.BAK": "[Bb][Aa][Kk]", "(?d).DS_Store": "(?d)", "(?i)(?d)x": "not known",
		"*.key, *.pem": "for each", "*.key,*.pem": "for each", "tls.key,tls.pem": "for each", "a, b": "[,]",
		"# keys": "comment", "#include more": "comment", "#keys": "comment", "# all *.key": "comment", "// keys": "comment", "//keys": "comment",
		"[[:alpha:]]*":  "a-z",
		`certs\tls.key`: "parted by /", `.*\.key$`: "stands for itself",
	} {
		if err := CheckPattern(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// TestEveryPatternLeavesOut holds that the quick look for a literal text hides no pattern, also none that is added later.
func TestEveryPatternLeavesOut(t *testing.T) {
	class := regexp.MustCompile(`\[(.)[^]]*]`)
	for _, p := range leftOut {
		name := strings.NewReplacer("*", "x", "?", "x").Replace(class.ReplaceAllString(p, "$1"))
		if LeftOut("dir/"+name) == "" {
			t.Errorf("%s does not leave out %s", p, name)
		}
	}
}

func TestSkipsDir(t *testing.T) {
	t.Parallel()
	f, err := New([]string{"/web/*/conf", "/all/**"}, []string{"/web/old"})
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{
		"web": false, "web/a": false, "web/a/conf/below": false, "all/x/y": false, "web/a/logs": true, "web/old": true, "other": true,
	} {
		if got := f.SkipsDir(dir); got != want {
			t.Errorf("%s is skipped: %t", dir, got)
		}
	}
}
