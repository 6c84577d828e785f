package importer

import (
	"strings"
	"testing"
)

func TestFindShift(t *testing.T) {
	for _, c := range []struct {
		name, stored, input string
		want                shift
	}{
		{"a stored namesake of a removed directory", "index img/a img/b img/c img/d docs/img/logo", "index docs/img/logo", shift{}},
		{"too high", "a b", "README s/a s/b", shift{dir: "s", added: true}},
		{"two too high", "a d/b", "r/s/a r/s/d/b", shift{dir: "r/s", added: true}},
		{"too low", "s/a s/b c", "a b", shift{dir: "s"}},
		{"a shared name", "README a b", "README s/README s/a s/b", shift{dir: "s", added: true}},
		{"stored copies", "a b s/a s/b", "s/a s/b", shift{dir: "s", added: true, twice: true}},
		{"the better of two", "a b c", "s/a s/b dist/a dist/b dist/c", shift{dir: "dist", added: true, several: true}},
		{"renamed files", "index js/1 js/2", "index dist/index dist/js/3", shift{dir: "dist", added: true}},
		{"renamed subdirectories", "js/1/a js/1/b", "dist/js/2/a dist/js/2/b", shift{dir: "dist", added: true}},
		{"renamed files are stored", "js/1 js/2 s/js/3 s/js/4", "s/js/3 s/js/4", shift{dir: "s", added: true, twice: true}},
		{"the directory stays", "js/1 js/2", "js/3 lib/js/4", shift{}},
		{"a small directory goes", "a b js/1 js/2", "a b lib/js/3", shift{}},
		{"its namesake is large", "js/1 js/2 s/js/3 s/js/4 s/js/5 s/js/6", "s/js/3 s/js/4 s/js/5 s/js/6", shift{}},
		{"a large namesake has no more copies than files go", "a j/1 j/2 s/j/3 s/j/4 s/j/5 s/j/6 s/j/7", "s/j/3 s/j/4 s/j/5 s/j/6 s/j/7", shift{}},
		{"a moved name counts once", "a b js/1 js/2", "s/js/1 s/js/2", shift{}},
		{"a language goes", "a b img/fr/x fr/a fr/b fr/c", "a b img/fr/x", shift{dir: "fr", twice: true}},
		{"a short prefix", "s/a s/b t/c t/d u/e", "a b new", shift{dir: "s"}},
		{"a short prefix and equal sites", "s/a s/b t/a t/b", "a b a b", shift{dir: "s", several: true}},
		{"a short prefix keeps nothing", "k s/a s/b t/c t/d", "k a b", shift{}},
		{"half of the input", "s/a s/b t/c t/d", "a b x y", shift{}},
		{"copies of the kubelet", "..2027_01_01_1/a ..2027_01_01_1/b", "a b", shift{}},
		{"one page", "s/a s/b t/a", "a a", shift{}},
		{"one path", "a", "s/a", shift{}},
		{"half of the prefix", "a b c d", "s/a s/b c d", shift{}},
		{"half of those that go", "a b c d", "s/a s/b", shift{}},
		{"different directories", "a b", "s/a t/b", shift{}},
		{"a repeated name", "a b c", "s/a s/a s/a", shift{}},
		{"another directory", "v1/a v1/b", "v2/a v2/b", shift{}},
		{"another directory that contains the old name", "blue/a blue/b", "green/a green/b green/themes/blue/c", shift{}},
		{"dated dumps", "01/31/a-0131 01/31/b-0131", "02/01/a-0201 02/01/b-0201", shift{}},
		{"dated dumps from too high", "01/30/a-0130 01/30/b-0130", "s/01/31/a-0131 s/01/31/b-0131", shift{dir: "s", added: true}},
		{"the same dumps below their year", "01/31/a 01/31/b", "2027/01/31/a 2027/01/31/b", shift{dir: "2027", added: true}},
		{"a release with renamed files", "v9/1 v9/2", "v10/3 v10/4 v10/api/v9/a", shift{}},
		{"a part of a name", "a b", "sa sb", shift{}},
	} {
		all := census{prefix: "/p", stored: map[[16]byte]bool{}}
		for name := range strings.FieldsSeq(c.stored) {
			all.stored[hashOf("/p/"+name)] = false
		}
		for name := range strings.FieldsSeq(c.input) {
			all.add("/p/" + name)
		}
		var gone []string
		for name := range strings.FieldsSeq(c.stored) {
			if all.lacks("/p/" + name) {
				gone = append(gone, "/p/"+name)
			}
		}
		got, err := all.findShift(gone)
		if got == nil {
			got = &shift{}
		}
		if err != nil || *got != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", c.name, *got, err, c.want)
		}
	}
}
