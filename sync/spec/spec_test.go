package spec

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func entries() []Entry { return []Entry{&Mirror{}, &Template{}, &Trigger{}, &Registration{}} }

// A misspelt tag would switch its rule off.
func TestTagsNameWhatExists(t *testing.T) {
	for _, e := range entries() {
		var keys []string
		for _, s := range Settings(e) {
			keys = append(keys, s.Key)
		}
		for _, s := range Settings(e) {
			for tag, known := range map[string][]string{
				"needs": keys, "conflicts": keys,
				"modes":     {Pull, Push, Both},
				"is":        {"command", "pattern", "text", "key", "user", "group", "timeout", "splay", "waves", "lock"},
				"tolerated": {"true"},
				"quiet":     {"true", "false"},
			} {
				for word := range strings.FieldsSeq(s.Tag.Get(tag)) {
					if !slices.Contains(known, word) {
						t.Errorf("%T.%s: %s has the unknown word %s", e, s.Key, tag, word)
					}
				}
			}
			if text, has := s.Tag.Lookup("default"); has && s.Set(text) != nil {
				t.Errorf("%T.%s: the default %q cannot be read", e, s.Key, text)
			}
		}
	}
}

// `services apply` warns if an edit restarts an application on many hosts together, so the author of each new setting has to choose.
func TestEverySettingIsQuietOrRestarts(t *testing.T) {
	for _, e := range entries() {
		for _, s := range Settings(e) {
			if s.Tag.Get("flag") != "" && s.Tag.Get("quiet") == "" {
				t.Errorf(`%T.%s needs the tag quiet: "true" if a new value makes no command run, else "false"`, e, s.Key)
			}
		}
	}
}

func TestSetReadsText(t *testing.T) {
	want := Mirror{
		Prefix: "/a", Dir: "/srv/a", Mode: Both, FileMode: 0o640, ConflictCopy: true, Owner: " x ", Include: []string{"a b", "*.{a,b}"},
		MaxDelete: 0.2, StrictExpiry: False,
		Check: []string{"a 'b'\nc"}, Timeout: Duration(90 * time.Second), Waves: []string{"1", "10%"},
		Debounce: Debounce{Min: Duration(time.Second), Max: Duration(4 * time.Second)},
	}
	got := NewMirror()
	to := Settings(&got)
	for i, s := range Settings(&want) {
		if text := s.Text(); text != "" && to[i].Set(text) != nil {
			t.Errorf("%s: %q cannot be read", s.Key, text)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestDiff(t *testing.T) {
	old := NewMirror()
	old.Prefix, old.Owner, old.Check, old.OnChange = "/a", "web", []string{"nginx", "-t"}, []string{"reload"}
	next := old
	next.Check, next.Include = []string{"nginx -t"}, []string{}
	if got := Diff(&old, &next); len(got) > 0 {
		t.Errorf("other spellings of the same settings differ: %v", got)
	}
	next.Mode, next.PreserveMode, next.Owner, next.OnChange, next.Waves = Both, false, "", []string{"restart", "a b"}, []string{"1", "all"}
	want := []Difference{
		{Key: "mode", New: "both"},
		{Key: "preserve_mode", New: "false", Quiet: true},
		{Key: "owner", Old: "web"},
		{Key: "on_change", Old: "reload", New: "restart 'a b'", Command: true},
		{Key: "waves", New: `["1","all"]`, Quiet: true},
	}
	if got := Diff(&old, &next); !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
