package view

import (
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
)

// rivalsOf reads the versions of a path, the oldest first. Each is its author, where m is this agent, and its content, where - is a
// removal and ? is not here. Marks follow: ! late, t with a TTL, e expired, p written into the past, r came back, n after the meeting,
// s private.
func rivalsOf(history string) (*Rivals, map[*Slot]string) {
	const met = 100
	words := map[*Slot]string{}
	has := func(s *Slot, mark string) bool { return strings.Contains(words[s][2:], mark) }
	r := &Rivals{Late: map[record.Version]int64{}, Gist: func(s *Slot) Gist {
		content := words[s][1]
		return Gist{Known: content != '?', Removal: content == '-', Hash: record.ID{content}, Private: has(s, "s"), HasTTL: has(s, "t"), Expired: has(s, "e")}
	}}
	for i, word := range strings.Fields(history) {
		ms := int64(i + 1)
		s := &Slot{Version: record.Version{HLC: record.HLCFromMilli(ms)}, Author: record.PublicKey{word[0]}, Own: word[0] == 'm'}
		words[s] = word
		switch {
		case has(s, "p"):
			s.Version.HLC = record.HLCFromMilli(ms+1) - 1
		case has(s, "n"):
			s.Version.HLC = record.HLCFromMilli(met + ms)
		case has(s, "r"):
			r.MadeAfter = ms
		}
		if has(s, "!") {
			r.Late[s.Version] = met
		}
		r.Slots = slices.Insert(r.Slots, 0, s)
	}
	return r, words
}

func TestLosses(t *testing.T) {
	for _, c := range []struct{ name, history, want string }{
		{"edits in turn", "a1 m2", ""},
		{"two edits", "a0 a1! m2", "a1<m2"},
		{"an edit and a removal", "a0 a1! m2 m-", "a1<m-"},
		{"a removal and an edit", "a0 a-! m2", "a-<m2"},
		{"two removals", "a0 a-! m-", ""},
		{"a file that came and went", "a1! a-! m2", ""},
		{"the same content", "a1! m1 m2", ""},
		{"content that is not here", "a?! m?", "a?<m?"},
		{"only the newest of an author", "a1! m2 a3! m4", "a3<m4"},
		{"its author wins in the end", "a1! m2 a3", ""},
		{"its author edits the winner", "a1! m2 a3n", "a1<m2"},
		{"two authors", "a1! m2 b3! m4", "b3<m4 a1<m2"},
		{"a third host may have seen it", "a1! b2! m3", "b2<m3"},
		{"a write into the past hides nothing", "a1! b2!p m3", "b2<m3 a1<m3"},
		{"a chmod", "a0 a0! m1", ""},
		{"a chmod that closes", "a0 a0s! m1", "a0<m1"},
		{"it loses to the same content", "a0 a0s! m0", "a0<m0"},
		{"the winner is closed too", "a0 a0s! m1 m1s", ""},
		{"the file is removed", "a0 a0s! m-", ""},
		{"a renewal of what was opened knowingly", "a0s a0s! m1", ""},
		{"an edit and its chmod", "a0 a1! a1! m2", "a1<m2"},
		{"a return to an old text", "a0 a1 a0! m2", "a0<m2"},
		{"renewals", "a0te m1 a0t! m2", ""},
		{"expired", "a1te! m2", ""},
		{"the winner came back from a peer", "a1! m2r m3", ""},
	} {
		r, words := rivalsOf(c.history)
		var got []string
		for _, l := range r.Losses() {
			got = append(got, words[l.Loser][:2]+"<"+words[l.Winner][:2])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s, %s: got %q, want %q", c.name, c.history, got, c.want)
		}
	}
}
