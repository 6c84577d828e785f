package acl

import (
	"strings"
	"testing"
)

func TestUndone(t *testing.T) {
	for _, c := range []struct{ name, earlier, inForce, next, want string }{
		{"own edits", "a /x read", "a /x read", "a /y read", ""},
		{"an addition", "", "a /x read", "a /y read", "+ a /x read"},
		{"a removal", "a /x read", "", "a /x read", "- a /x read"},
		{"a removal, as a part of rw", "a /x read", "", "a /x rw", "- a /x rw"},
		{"an addition that is widened", "", "a /x read", "a /x rw", ""},
		{"a test", "", "test deny a /x read", "", "+ test deny a /x read"},
		{"a new member", "group @g a", "group @g a b", "group @g a", "+ group @g b"},
		{"a new member of a group that the author removes", "group @g a", "group @g a b", "", ""},
		{"a new group", "", "group @g a", "", "+ group @g, + group @g a"},
	} {
		parse := func(text string) *File { return mustParse(t, text+"\n") }
		if got := strings.Join(Undone(parse(c.earlier), parse(c.inForce), parse(c.next)), ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
