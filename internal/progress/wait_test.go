package progress

import (
	"os"
	"strings"
	"testing"
)

// released has the sentences of release 0.8.0, byte for byte, and that of WaitService, which came later.
// Other hosts read them, so none may change.
var released = map[string]Wait{
	"it has just come":                   {Kind: WaitJustCome},
	"web1 is trying it":                  {Kind: WaitTrying, Host: "web1"},
	"web1 has had it for a moment only":  {Kind: WaitSoaking, Host: "web1"},
	"web1 is to take it before":          {Kind: WaitNext, Host: "web1"},
	"others are to take it before":       {Kind: WaitOthers},
	"web1 stopped it: exit status 1":     {Kind: WaitStopped, Host: "web1", Cause: "exit status 1"},
	"stopped it: exit status 1":          {Kind: WaitStopped, Cause: "exit status 1"},
	"web1 stopped it: ":                  {Kind: WaitStopped, Host: "web1"},
	"another host has stopped it":        {Kind: WaitStoppedAside},
	"the other hosts cannot be asked":    {Kind: WaitInterrupted},
	"it waits for a restart lock":        {Kind: WaitLock},
	"web1 does what a later release has": {Kind: WaitOther, Host: "web1", Cause: "does what a later release has"},

	"this host has just started, and looks for the others":                              {Kind: WaitStarting},
	"this host asks nobody until syncagent peers resume":                                {Kind: WaitPaused},
	"another mirror of this host waits with a part of the write":                        {Kind: WaitOtherMirror},
	"its service does not run, but may still come: the host or its agent is restarting": {Kind: WaitService},
	"a rollout has replaced a part of the change, so the rest waits for its end":        {Kind: WaitRollout},
	"web1 may have it, and does not answer; the wait for it ends within five minutes":   {Kind: WaitAbsent, Host: "web1"},

	"web1 may have it, and does not answer; it may have taken 2 hosts down, so put a stopped file again to have another host try": {
		Kind: WaitLost, Host: "web1", Lost: 2,
	},
	"web1 stopped it: a; b; it may have taken 3 hosts down, so put a stopped file again to have another host try (step 1 of 2, /a)": {
		Kind: WaitStopped, Host: "web1", Cause: "a; b", Lost: 3, Step: 1, Steps: 2, Path: "/a",
	},
	"a host that is no longer a member is trying it (step 2 of 3, /web/a in a change of 12 paths)": {
		Kind: WaitTrying, Host: "a host that is no longer a member", Step: 2, Steps: 3, Path: "/web/a", Paths: 12,
	},
}

func TestWaitKeepsTheReleasedSentences(t *testing.T) {
	pinned := map[WaitKind]bool{}
	for sentence, w := range released {
		pinned[w.Kind] = true
		if w.String() != sentence {
			t.Errorf("written as %q, want %q", w, sentence)
		}
		if got := ParseWait(sentence); got != w {
			t.Errorf("%q is read as %#v", sentence, got)
		}
	}
	if len(pinned) != len(waitWords) {
		t.Errorf("%d of %d kinds are pinned", len(pinned), len(waitWords))
	}
}

func TestWaitDoesNotCountASinglePath(t *testing.T) {
	w := Wait{Kind: WaitOthers, Step: 1, Steps: 2, Path: "/a", Paths: 1}
	if want := "others are to take it before (step 1 of 2, /a)"; w.String() != want {
		t.Errorf("%q, want %q", w, want)
	}
}

func TestWaitOfEveryKindSurvivesOddNames(t *testing.T) {
	hosts := []string{"", "web1", "web 1", "fe80::1", "a: b", `"web's"`, "wéb"}
	paths := []string{"/a", "/a b", "/a: b", `/"a's"`, "/a, b", "/(a)", "/a stopped it: b", "/a (step 9 of 9, b)", "/a in a change of b paths"}
	for kind := WaitOther + 1; int(kind) < len(waitWords); kind++ {
		for _, host := range hosts {
			for _, path := range paths {
				for _, count := range []int{0, 2} {
					w := Wait{Kind: kind, Host: host, Lost: count, Step: 1, Steps: 10, Path: path, Paths: count}
					if kind == WaitStopped {
						w.Cause = `"x": (y): web2 stopped it: web3 is trying it`
					}
					if got := ParseWait(w.String()); got != w {
						t.Fatalf("%q is read as %#v", w, got)
					}
				}
			}
		}
	}
}

func TestParseWaitReadsWhatThisReleaseDoesNotWrite(t *testing.T) {
	for text, want := range map[string]Wait{
		"":                                 {},
		"word":                             {Cause: "word"},
		"web1 naps (step 1 of 2, /a)":      {Host: "web1", Cause: "naps", Step: 1, Steps: 2, Path: "/a"},
		"a is trying it (step 1 of 2, /cu": {Kind: WaitTrying, Host: "a", Step: 1, Steps: 2, Path: "/cu"},

		"a stopped it: no (step 1 of 2, /a): secret (x)": {Kind: WaitStopped, Host: "a", Cause: "no", Step: 1, Steps: 2, Path: "/a"},
		"a stopped it: no (step one, /a)":                {Kind: WaitStopped, Host: "a", Cause: "no", Path: "one, /a"},
	} {
		if got := ParseWait(text); got != want {
			t.Errorf("%q is read as %#v", text, got)
		}
	}
}

func TestParseHeldBack(t *testing.T) {
	for fault, want := range map[string]struct {
		headline string
		held     bool
	}{
		"mirror m: held back: a stopped it: no (step 1 of 2, /a)": {"a stopped it", true},
		"held back by a; syncagent status on that host shows why": {"a stopped it", true},
		"mirror m: held back: its last good text cannot return":   {"its last good text cannot return", true},
		"mirror m: the check says: a stopped it: no":              {"", false},
	} {
		if w, held := ParseHeldBack(fault); w.Headline() != want.headline || held != want.held {
			t.Errorf("%q: %q, %t", fault, w.Headline(), held)
		}
	}
}

func TestParseWaitsForTurn(t *testing.T) {
	for answer, want := range map[string]struct {
		wait  Wait
		waits bool
	}{
		"it waits for its turn: a is trying it": {Wait{Kind: WaitTrying, Host: "a"}, true},
		"it waits for its turn":                 {Wait{}, true},
		"a is trying it (step 1 of 2, /a)":      {Wait{}, false},
	} {
		if w, waits := ParseWaitsForTurn(answer); w != want.wait || waits != want.waits {
			t.Errorf("%q: %#v, %t", answer, w, waits)
		}
	}
}

func TestManualHasTheWordsOfEveryWait(t *testing.T) {
	manual, err := os.ReadFile("../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, words := range waitWords {
		if !strings.Contains(string(manual), words) {
			t.Errorf("the manual lacks %q", words)
		}
	}
}
