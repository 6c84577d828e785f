package writer

import (
	"strings"
	"testing"
)

func TestFindShift(t *testing.T) {
	for _, c := range []struct {
		name, stored, input string
		want                shift
	}{
		{"too high", "a b", "README s/a s/b", shift{dir: "s", added: true}},
		{"two too high", "a d/b", "r/s/a r/s/d/b", shift{dir: "r/s", added: true}},
		{"too low", "s/a s/b c", "a b", shift{dir: "s"}},
		{"a shared name", "README a b", "README s/README s/a s/b", shift{dir: "s", added: true}},
		{"stored copies", "a b s/a s/b", "s/a s/b", shift{dir: "s", added: true, twice: true}},
		{"the better of two", "a b c", "s/a s/b dist/a dist/b dist/c", shift{dir: "dist", added: true}},
		{"one path", "a", "s/a", shift{}},
		{"half of the prefix", "a b c d", "s/a s/b c d", shift{}},
		{"half of those that go", "a b c d", "s/a s/b", shift{}},
		{"different directories", "a b", "s/a t/b", shift{}},
		{"a repeated name", "a b c", "s/a s/a s/a", shift{}},
		{"another directory", "v1/a v1/b", "v2/a v2/b", shift{}},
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
