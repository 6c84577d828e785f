package feed

import (
	"testing"

	"syncagent/crdtstore/internal/schema"
)

func row(number uint64, paths ...string) Row {
	r := Row{Number: number, Run: 7}
	for _, path := range paths {
		r.Items = append(r.Items, schema.FeedItem{Path: path})
	}
	return r
}

func TestG12_SubscriberSkipsOnlyWhatDoesNotConcernIt(t *testing.T) {
	for name, test := range map[string]struct {
		rows []Row // after row 1, which it has read
		to   uint64
		due  bool
	}{
		"other paths":       {[]Row{row(2, "/a"), row(3, "/a/bc", "/b")}, 3, false},
		"the prefix":        {[]Row{row(2, "/x"), row(3, "/x", "/a/b"), row(4, "/x")}, 2, true},
		"below it, twice":   {[]Row{row(2, "/a/b/c/d"), row(3, "/x"), row(4, "/a/b/e")}, 1, true},
		"a policy":          {[]Row{row(2, "/x"), row(3, "/x", "")}, 2, true},
		"a row is left out": {[]Row{row(2, "/x"), row(4, "/x")}, 2, true},
	} {
		var x Subscribers
		x.Notify(row(1))
		s, eager := x.Add([]string{"/a/b", "/a/b"}, false), x.Add([]string{"/else"}, true)
		s.Skip(row(1).Place)
		for _, r := range test.rows {
			x.Notify(r)
		}
		to, due := s.Skip(row(1).Place)
		if woken := len(s.Wakes()) > 0; to != row(test.to).Place || due != test.due || woken != due {
			t.Errorf("%s: skips to %v, due %v, woken %v", name, to, due, woken)
		}
		if len(eager.Wakes()) == 0 {
			t.Errorf("%s: the eager subscriber sleeps", name)
		}
		s.Cancel()
		eager.Cancel()
		if len(x.byPrefix)+len(x.eager) > 0 {
			t.Errorf("%s: subscriptions are left", name)
		}
	}
}

func TestG12_SubscriberSkipsNothingFromBeforeItCame(t *testing.T) {
	var x Subscribers
	x.Notify(row(1))
	x.Notify(row(2, "/a"))
	s := x.Add([]string{"/a"}, false)
	x.Notify(row(3, "/x"))
	x.Notify(row(4, "/a"))
	if to, due := s.Skip(row(1).Place); to.Number != 1 || !due {
		t.Errorf("skips to %v, due %v", to, due)
	}
}

func TestRecentIsBoundedAndForgetsAFailedCommit(t *testing.T) {
	var r Recent
	r.Add(row(1, "/a"))
	r.Add(row(2, "/failed"))
	r.Add(row(2, "/b"))
	if got, ok := r.Row(2); !ok || got.Items[0].Path != "/b" {
		t.Errorf("row 2 is %v, %v", got, ok)
	}
	r.Add(row(3, make([]string, recentItems+1)...))
	for number, want := range map[uint64]bool{2: false, 3: true, 4: false} {
		if _, ok := r.Row(number); ok != want {
			t.Errorf("has row %d: %v", number, ok)
		}
	}
}
