package policy

import (
	"maps"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/internal/record"
)

func TestCommentsSayWhatWasAskedFor(t *testing.T) {
	k := newKeeping(t, 1, 0)
	keeps := append(singles(3, 2), wholeWrite(slot(1, 0)))
	want := surplusOf(keeps, []record.Version{slot(1, 0), slot(1, 1), slot(1, 2), slot(1, 1023), slot(3, 0)})
	text, err := acl.AddKeeps(k.change.text, keeps)
	k.must(err)
	text, err = want.mark(text)
	k.must(err)
	k.must(k.change.replace(text))
	got := surplusLines{}
	got.read(text, k.change.next)
	delete(want, keeps[0]) // all of it was asked for
	if !maps.EqualFunc(got, want, maps.Equal) || !strings.Contains(string(text), ": 0-2 1023\n") {
		t.Errorf("read %v from\n%s", got, text)
	}
	for _, foreign := range []string{"of the shop", "3-1", "0-65535", "1x", "-1"} {
		if indexes := parseIndexes(foreign); indexes != nil {
			t.Errorf("%q has %d indexes", foreign, len(indexes))
		}
	}
}
