package acl

import (
	"crypto/ed25519"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
)

func TestTakeBack(t *testing.T) {
	t.Parallel()
	head := "syncagent-policy 1\n"
	for i, name := range []string{"ann", "bob"} {
		head += Identity{Alias: name, Key: record.KeyOf(seededKey(byte(i + 1)))}.String() + "\n"
	}
	parse := func(text string) *File {
		f, err := Parse([]byte(head + text))
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		return f
	}
	for name, c := range map[string]struct{ before, after, now, want string }{
		"a new rule":      {"", "ann /a read\n", "ann /a read\nbob /b read # later\n", "bob /b read # later\n"},
		"a removed rule":  {"ann /a rw\n", "", "bob /b read\n", "bob /b read\nann /a rw\n"},
		"a changed rule":  {"ann /a read\n", "ann /a rw\n", "ann /a rw\nann peer\n", "ann peer\nann /a read\n"},
		"a new member":    {"group @g\n", "group @g ann\n", "group @g ann bob # both\n", "group @g bob # both\n"},
		"a new group":     {"", "group @g ann\n@g /a read\n", "group @g ann\n@g /a read\n# later\n", "# later\n"},
		"a later member":  {"", "group @g ann\n", "group @g ann bob\n", "group @g bob\n"},
		"a removed group": {"group @g ann\n", "", "", "group @g\ngroup @g ann\n"},
		"a test":          {"test deny ann /a read\n", "", "", "test deny ann /a read\n"},
		"back already":    {"ann /a read\n", "", "ann /a read # again\n", "ann /a read # again\n"},
	} {
		text, err := TakeBack([]byte(head+c.now), parse(c.before), parse(c.after))
		if got := strings.TrimPrefix(string(text), head); err != nil || got != c.want {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

func seededKey(b byte) []byte {
	return ed25519.NewKeyFromSeed(slices.Repeat([]byte{b}, ed25519.SeedSize))
}
