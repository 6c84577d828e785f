package crdtstore

import (
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
)

func TestAuthorRemoved(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	registered, renamed, ordinary := a.register("/web/a", "up"), a.register("/web/former", "up"), a.put("/web/a/note", "text")
	b.pull(a)
	removed := func(path string, v record.Version) bool {
		snapshot, err := b.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer snapshot.Close()
		is, err := snapshot.AuthorRemoved(path, v)
		if err != nil {
			t.Fatal(err)
		}
		return is
	}
	for _, c := range []struct {
		what, rule, group string
		want              bool
	}{
		{"it stays in its group", "@web /web/{self} write", "group @web a c", false},
		{"the rule is gone", "@web /other write", "group @web a c", false},
		{"it leaves its group", "@web /web/{self} write", "group @web c", true},
	} {
		b.apply(n.policy([]string{"a", "b", "c"}, c.group, "* peer", "b / rw", c.rule))
		for path, v := range map[string]record.Version{"/web/a": registered, "/web/former": renamed, "/web/a/note": ordinary} {
			if got := removed(path, v); got != c.want {
				t.Errorf("%s: %s gives %t", c.what, path, got)
			}
		}
		if got := removed("/web/a", record.Version{HLC: 1}); got != c.want {
			t.Errorf("%s: a version that was dropped gives %t", c.what, got)
		}
	}
}

func TestHostWithANewKeyIsNotRemoved(t *testing.T) {
	t.Parallel()
	heir := acl.Identity{Alias: "a", Key: record.KeyOf(testKey("heir"))}
	for what, c := range map[string]struct {
		group   string
		retired bool // the new key, too
		want    bool
	}{
		"it has only a new key":  {group: "group @web a c"},
		"it has left its group":  {group: "group @web c", want: true},
		"the new key is retired": {group: "group @web a c", retired: true, want: true},
	} {
		n, a, b, _ := three(t, 1)
		registered, now := a.register("/web/a", "up"), a.AgentTime().Add(time.Second)
		b.pull(a)
		text, err := acl.Replace(n.policy([]string{"a", "b", "c"}, c.group, "* peer", "b / rw", "@web /web/{self} write"), heir, now)
		if err == nil && c.retired {
			text, err = acl.Retire(text, heir.Key, now)
		}
		if err != nil {
			t.Fatal(err)
		}
		b.apply(acl.Sign(text, n.id, n.admin))
		snapshot, err := b.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := snapshot.AuthorRemoved("/web/a", registered); got != c.want || err != nil {
			t.Errorf("%s: got %t, %v", what, got, err)
		}
		snapshot.Close()
	}
}
