package deployrecord

import (
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
)

// selects returns one selection. A pattern that begins with ! excludes.
func selects(t *testing.T, prefix string, patterns ...string) []Selection {
	t.Helper()
	var include, exclude []string
	for _, pattern := range patterns {
		if rest, excludes := strings.CutPrefix(pattern, "!"); excludes {
			exclude = append(exclude, rest)
		} else {
			include = append(include, pattern)
		}
	}
	s, err := NewSelection(prefix, include, exclude)
	if err != nil {
		t.Fatal(err)
	}
	return []Selection{s}
}

func TestDrops(t *testing.T) {
	for _, c := range []struct {
		name    string
		was, is []Selection
		path    string
		want    bool
	}{
		{"removed directory", selects(t, "/a"), nil, "/a/x", true},
		{"other prefix", selects(t, "/a"), selects(t, "/b"), "/a/x", true},
		{"renamed in include", selects(t, "/a", "/sites"), selects(t, "/a", "/vhosts"), "/a/sites/x", true},
		{"new exclude", selects(t, "/a"), selects(t, "/a", "!*.bak"), "/a/x.bak", true},
		{"still selected", selects(t, "/a"), selects(t, "/a", "!*.bak"), "/a/x", false},
		{"taken over by another directory", selects(t, "/a/b"), selects(t, "/a"), "/a/b/x", false},
		{"never selected", selects(t, "/a", "/sites"), nil, "/a/tls.key", false},
		{"the prefix itself", selects(t, "/a"), nil, "/a", false},
		{"own value", selects(t, "/"), nil, "/syncagent/services/@hosts", false},
	} {
		if got := (Record{Selects: c.was}).Drops(c.path, c.is); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

func TestRecordCountsOnlyForItsAuthor(t *testing.T) {
	for _, c := range []struct {
		name, path, author string
		written            record.HLC
		valuesFollow, want bool
	}{
		{"same write", "/a/x", "ann", 5, false, true},
		{"earlier run", "/a/x", "ann", 1, false, true},
		{"other author", "/a/x", "bob", 1, false, false},
		{"other author, and a run that was killed", "/a/x", "bob", 9, true, false},
		{"not selected", "/b/x", "ann", 1, false, false},
		{"put after the run", "/a/x", "ann", 9, false, false},
		{"later write of a run that was killed", "/a/x", "ann", 9, true, true},
	} {
		s := Stored{Record{Selects: selects(t, "/a"), ValuesFollow: c.valuesFollow}, "ann", record.Version{HLC: 5}}
		if got := s.Vouches(Value{c.path, c.author, record.Version{HLC: c.written}}); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

func TestTreesCoverNothingElse(t *testing.T) {
	for _, c := range []struct{ left, others, listed, trees, single string }{
		{"/a/b/x /a/b/y /a/z", "", "/a", "/a", ""},
		{"/a/b/x /a/b/y /a/z", "/a/key", "/a", "/a/b", "/a/z"},
		{"/a/b/x /a/b/y", "", "/a/b", "/a/b", ""},
		{"/a/b", "/a/b/c", "/a", "", "/a/b"},
		{"/a/b/x", "/a/b", "/a", "", "/a/b/x"},
		{"/a/x /a/y", "", "", "", "/a/x /a/y"},
		{"/a/x /y", "", "/", "/a", "/y"},
	} {
		trees, single := Trees(strings.Fields(c.left), strings.Fields(c.others), strings.Fields(c.listed))
		if !slices.Equal(trees, strings.Fields(c.trees)) || !slices.Equal(single, strings.Fields(c.single)) {
			t.Errorf("%+v: got %v and %v", c, trees, single)
		}
	}
}
