package mirror

import (
	"io/fs"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// teamACL lets the group 12345 read. The file's own group gets these permissions, and mask limits both.
func teamACL(owner, group, mask, other byte) []byte {
	const none = "\xff\xff\xff\xff"
	entry := func(tag, permissions byte, id string) string { return string([]byte{tag, 0, permissions, 0}) + id }
	return []byte("\x02\x00\x00\x00" + entry(0x01, owner, none) + entry(0x04, group, none) + entry(0x08, 5, "\x39\x30\x00\x00") +
		entry(0x10, mask, none) + entry(0x20, other, none))
}

// teamBench has a directory whose default ACL is teamACL.
func teamBench(t *testing.T, group byte) *bench {
	t.Helper()
	b := newBench(t)
	must(t, os.Mkdir(b.dir, 0o755))
	if unix.Setxattr(b.dir, "system.posix_acl_default", teamACL(7, group, 5, 5), 0) != nil {
		t.Skip("the file system has no access control lists")
	}
	return b
}

// expectMask compares the mask of a file, which stat shows in place of the group's bits.
func (b *bench) expectMask(when, rel string, want fs.FileMode) {
	b.t.Helper()
	info, err := os.Stat(b.path(rel))
	must(b.t, err)
	if got := info.Mode() >> 3 & 7; got != want {
		b.t.Errorf("%s the mask is %o, want %o", when, got, want)
	}
}

// render puts a value whose mode is only a limit, as the text of a template is.
func (b *bench) render(path, text string, limit uint16) {
	b.src.write(putMode(path, text, limit))
	f := b.src.files[path]
	f.KeepsMode = true
	b.src.files[path] = f
}

func TestMaskFollowsAValueThatBecomesPrivate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		group  byte
		mode   uint16
		text   string
		adjust func(*Options)
	}{
		"a new secret":           {5, 0o644, "secret", func(*Options) {}},
		"only the mode":          {5, 0o644, "1", func(*Options) {}},
		"from a group":           {5, 0o640, "secret", func(*Options) {}},
		"only the team has read": {0, 0o640, "1", func(*Options) {}},
		"swap":                   {5, 0o644, "secret", func(o *Options) { o.Swap = SwapDirectory }},
		"both":                   {5, 0o640, "secret", func(o *Options) { o.Mode = ModeBoth }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := teamBench(t, c.group)
			c.adjust(&b.opt)
			b.src.write(putMode("/p/a", "1", c.mode))
			b.mustOnce()
			b.expectMask("at first", "a", 4)
			b.src.write(putMode("/p/a", c.text, 0o600))
			b.mustOnce()
			b.expectMask("when private", "a", 0)
			b.src.write(putMode("/p/a", "public", c.mode))
			b.mustOnce()
			b.expectMask("afterwards", "a", 4)
		})
	}
}

func TestMaskFollowsTheSettingAndTheTemplate(t *testing.T) {
	t.Parallel()
	b := teamBench(t, 5)
	b.opt.FileMode = 0o640
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	b.opt.FileMode = 0o600
	b.mustOnce()
	b.expectMask("by the setting", "a", 0)

	for _, limit := range []uint16{0o777, 0o640} {
		b = teamBench(t, 5)
		for _, text := range []string{"1", "2"} {
			b.render("/p/a", text, limit)
			b.mustOnce()
			b.expectMask("while public", "a", 4)
		}
		b.render("/p/a", "secret", 0o600)
		b.mustOnce()
		b.expectMask("with a secret", "a", 0)
	}
}

// setfacl -m recalculates the mask, which also uncovers what the file's group has inherited.
func TestMaskThatWasOpenedByHandStaysWithTheMode(t *testing.T) {
	t.Parallel()
	for _, write := range []func(b *bench, text string){
		func(b *bench, text string) { b.src.write(putMode("/p/a", text, 0o600)) },
		func(b *bench, text string) { b.render("/p/a", text, 0o600) },
	} {
		b := teamBench(t, 5)
		write(b, "1")
		b.mustOnce()
		must(t, unix.Setxattr(b.path("a"), aclAttribute, teamACL(6, 5, 5, 0), 0))
		for _, text := range []string{"2", "3"} {
			write(b, text)
			b.mustOnce()
			b.expectMask("with version "+text, "a", 5)
		}
	}
}

func TestMaskDoesNotOpenAPublishedValue(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.opt.PreserveMode = true
	b.withMode("key", "1", 0o600)
	b.push()
	if err := unix.Setxattr(b.path("key"), aclAttribute, teamACL(6, 0, 4, 0), 0); err != nil {
		t.Skip("the file system has no access control lists:", err)
	}
	b.push()
	b.expectStored("after setfacl", map[string]uint16{"key": 0o600})
}
