package acl

import (
	"crypto/ed25519"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
)

// keySet returns the keys that the letters name.
func keySet(letters string) (keys []record.PublicKey) {
	for _, name := range letters {
		keys = append(keys, key(string(name)))
	}
	return sortedKeys(keys)
}

// handover returns one that all of from have signed, on a day of 2026.
func handover(t *testing.T, day int, from, to string) Handover {
	t.Helper()
	var signers []ed25519.PrivateKey
	for _, name := range from {
		signers = append(signers, private(string(name)))
	}
	h, err := Pin(testNetwork, keySet(from)).HandOver(keySet(to), time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC), signers...)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestAdminsFollow(t *testing.T) {
	ab, bc, stolen := handover(t, 2, "a", "b"), handover(t, 3, "b", "c"), handover(t, 1, "a", "t")
	add, remove, away := handover(t, 1, "a", "as"), handover(t, 2, "as", "a"), handover(t, 3, "a", "c")
	half, twice, most, changed := handover(t, 1, "as", "t"), handover(t, 1, "as", "t"), handover(t, 1, "abc", "d"), ab
	half.Signatures = half.Signatures[:1]
	twice.Signatures[1] = twice.Signatures[0]
	most.Signatures = most.Signatures[1:]
	changed.To = keySet("t")
	for name, c := range map[string]struct {
		pins   string
		chains [][]Handover // one after the other
		want   string
		err    error // of the last chain
	}{
		"two steps at once":            {"a", [][]Handover{{ab, bc}}, "c", nil},
		"a host that joined between":   {"b", [][]Handover{{ab, bc}, {ab, bc}}, "c", nil},
		"an older chain":               {"a", [][]Handover{{ab, bc}, {ab}}, "c", nil},
		"other keys were pinned":       {"ax", [][]Handover{{ab}}, "ax", nil},
		"fewer keys were pinned":       {"a", [][]Handover{{handover(t, 1, "as", "t")}}, "a", nil},
		"half of the keys":             {"as", [][]Handover{{half}}, "as", nil},
		"one key twice":                {"as", [][]Handover{{twice}}, "as", nil},
		"two of three":                 {"abc", [][]Handover{{most}}, "d", nil},
		"changed after signing":        {"a", [][]Handover{{changed}}, "a", nil},
		"a backdated rival":            {"a", [][]Handover{{ab}, {stolen}}, "b", ErrRival},
		"a rival in front of the past": {"a", [][]Handover{{ab}, {stolen, ab}}, "b", ErrRival},
		"a forged rival":               {"a", [][]Handover{{ab}, {changed}}, "b", nil},
		"the same command twice":       {"a", [][]Handover{{ab}, {handover(t, 9, "a", "b"), bc}}, "c", nil},
		"keys that return":             {"a", [][]Handover{{add, remove}, {add, remove, away}}, "c", nil},
		"joined before keys returned":  {"as", [][]Handover{{add, remove, away}, {add, remove, away}}, "c", nil},
		"a replay":                     {"as", [][]Handover{{add, remove}, {add}}, "a", nil},
	} {
		a := Pin(testNetwork, keySet(c.pins))
		var err error
		for _, chain := range c.chains {
			a, err = a.Follow(Handovers(WithHandovers(nil, chain)))
		}
		if !slices.Equal(a.Keys(), keySet(c.want)) || !errors.Is(err, c.err) {
			t.Errorf("%s: keys %v, error %v; want %v, %v", name, a.Keys(), err, keySet(c.want), c.err)
		}
	}
	for name, a := range map[string]Admins{"fixed keys": Pin(testNetwork, keySet("a")).Fixed(), "another network": Pin(record.NetworkID{1}, keySet("a"))} {
		if a, _ = a.Follow([]Handover{ab}); !a.Has(key("a")) {
			t.Errorf("%s: followed", name)
		}
	}
}

func TestHandOver(t *testing.T) {
	if _, err := Pin(testNetwork, keySet("as")).HandOver(keySet("t"), time.Now(), private("a"), private("a"), private("t")); err == nil {
		t.Error("one key of two made a handover")
	}
	a, _ := Pin(testNetwork, keySet("a")).Follow([]Handover{handover(t, 9, "a", "b")})
	h, err := a.HandOver(keySet("c"), time.Unix(0, 0), private("b"))
	if a, _ = a.Follow([]Handover{h}); err != nil || !a.Has(key("c")) {
		t.Errorf("a handover from a machine whose clock is behind is not followed: %v", err)
	}
}

func TestOnlyTextsOfPresentAdminsCount(t *testing.T) {
	text := func(serial int, signer string, chain ...Handover) *Signed {
		p, err := ParseSigned(Sign(WithHandovers([]byte(header(serial)), chain), testNetwork, private(signer)))
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	ab, bc := handover(t, 1, "a", "b"), handover(t, 2, "b", "c")
	pinned, last := Pin(testNetwork, keySet("a")), text(3, "c", bc)
	if a, err := pinned.Accept(text(2, "a", ab)); !errors.Is(err, ErrNoAdmin) || !a.Has(key("a")) {
		t.Errorf("a text that only the replaced key signed: %v", err)
	}
	a, counting := pinned.Among([]*Signed{last, text(99, "a"), text(2, "b", ab)})
	if !slices.Equal(counting, []*Signed{last}) {
		t.Errorf("%d texts count", len(counting))
	}
	if a.Proves(last) || !a.Proves(text(4, "c", a.Chain(last)...)) {
		t.Error("the next text does not complete the chain")
	}
}

func TestHandoversInTexts(t *testing.T) {
	chain := []Handover{handover(t, 1, "a", "bc"), handover(t, 2, "bc", "d")}
	text := WithHandovers(WithHandovers([]byte("web1 / rw"), chain[1:]), chain)
	if got := Handovers(text); !reflect.DeepEqual(got, chain) || !strings.HasPrefix(string(text), "web1 / rw\n#handover ") {
		t.Errorf("got %v of\n%s", got, text)
	}
	line := chain[0].String()
	for end := range len(line) {
		if got := Handovers([]byte(line[:end])); len(got) > 0 {
			t.Errorf("%q is a handover", line[:end])
		}
	}
	long := append(slices.Repeat(chain[:1], 1000), chain[1])
	if got := Handovers(WithHandovers(nil, long)); len(got) == len(long) || !got[len(got)-1].same(chain[1]) {
		t.Errorf("%d of %d handovers, or not the newest", len(got), len(long))
	}
}

func TestTokenOfALaterAdmin(t *testing.T) {
	want := testToken()
	text, err := want.SignByAnyAdmin(private("third"))
	if got, parseErr := ParseToken(text); err != nil || parseErr != nil || !reflect.DeepEqual(*got, want) {
		t.Errorf("got %+v, %v, %v", got, err, parseErr)
	}
	if text, _ := want.SignByAnyAdmin(private("admin")); text != mustToken(t, want, "admin") {
		t.Error("earlier releases cannot read the token of a first admin")
	}
	if _, err := want.SignByAnyAdmin(private("stranger")); err == nil {
		t.Error("a stranger signed a token")
	}
}
