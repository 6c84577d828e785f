package holdup

import (
	"testing"
)

// released has the sentences of release 0.10.0, byte for byte. Its hosts read them, so none may change.
var released = map[string]Reason{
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
	"web1 does what a later release has": {Kind: WaitOther, Cause: "web1 does what a later release has"},

	"this host has just started, and looks for the others":                              {Kind: WaitStarting},
	"this host asks nobody until syncagent peers resume":                                {Kind: WaitPaused},
	"another mirror of this host waits with a part of the write":                        {Kind: WaitOtherMirror},
	"its service does not run, but may still come: the host or its agent is restarting": {Kind: ServiceAwaited},
	"another mirror of this host has refused a part of the write":                       {Kind: WaitOtherMirrorFailed},
	"another mirror of this host lacks a stopped part of the write, and does not run":   {Kind: WaitOtherMirrorDown},
	"its service is stopped for a trial of the services file":                           {Kind: ServiceInTrial},
	"its service does not run: the files stay as they are":                              {Kind: ServiceStopped},
	"its policy does not let it read all of this":                                       {Kind: Unreadable},
	"it is paused": {Kind: Paused},
	"a rollout has replaced a part of the change, so the rest waits for its end":      {Kind: WaitRollout},
	"web1 may have it, and does not answer; the wait for it ends within five minutes": {Kind: WaitAbsent, Host: "web1"},

	"web1 may have it, and does not answer; it may have taken 2 hosts down, so put a stopped file again to have another host try": {
		Kind: WaitLost, Host: "web1", Lost: 2,
	},
	"web1 stopped it: a; b; it may have taken 3 hosts down, so put a stopped file again to have another host try (step 1 of 2, /a)": {
		Kind: WaitStopped, Host: "web1", Cause: "a; b", Lost: 3, Step: 1, Steps: 2, Path: "/a",
	},
	"a host that is no longer a member is trying it (step 2 of 3, /web/a in a change of 12 paths)": {
		Kind: WaitTrying, Host: "a host that is no longer a member", Step: 2, Steps: 3, Path: "/web/a", Paths: 12,
	},

	"db1 blocks the restart lock /l: it has held it; wait; or skip":                                   {Kind: LockBlocked, Host: "db1", Lock: "/l", Cause: "it has held it", Remedy: "wait; or skip"},
	"this host cannot take the restart lock /l: it has left":                                          {Kind: LockHindered, Lock: "/l", Cause: "it has left"},
	"this host asks for a restart lock: no answer; `syncagent status` on the waiting host shows more": {Kind: LockAsking, Cause: "no answer", Withheld: true},
	"its check fails (exit status 1), so its command waits without the restart lock; confirm":         {Kind: LockCheckFails, Cause: "exit status 1", Remedy: "confirm"},
}

func TestWaitKeepsTheReleasedSentences(t *testing.T) {
	pinned := map[ReasonKind]bool{}
	for sentence, w := range released {
		pinned[w.Kind] = true
		if w.V010() != sentence {
			t.Errorf("written as %q, want %q", w.V010(), sentence)
		}
		if got := ParseWaitV010(sentence); got != w {
			t.Errorf("%q is read as %#v", sentence, got)
		}
	}
	for kind := range wordsV010 {
		if !pinned[kind] {
			t.Errorf("the words of %s are not pinned", kind)
		}
	}
}

func TestWaitDoesNotCountASinglePath(t *testing.T) {
	w := Reason{Kind: WaitOthers, Step: 1, Steps: 2, Path: "/a", Paths: 1}
	if want := "others are to take it before (step 1 of 2, /a)"; w.V010() != want {
		t.Errorf("%q, want %q", w.V010(), want)
	}
}

func TestWaitOfEveryKindSurvivesOddNames(t *testing.T) {
	hosts := []string{"", "web1", "web 1", "fe80::1", "a: b", `"web's"`, "wéb"}
	paths := []string{"/a", "/a b", "/a: b", `/"a's"`, "/a, b", "/(a)", "/a stopped it: b", "/a (step 9 of 9, b)", "/a in a change of b paths"}
	for kind := range wordsV010 {
		for _, host := range hosts {
			for _, path := range paths {
				for _, count := range []int{0, 2} {
					w := Reason{Kind: kind, Host: host, Lost: count, Step: 1, Steps: 10, Path: path, Paths: count}
					if kind == WaitStopped {
						w.Cause = `"x": (y): web2 stopped it: web3 is trying it`
					}
					if got := ParseWaitV010(w.V010()); got != w {
						t.Fatalf("%q is read as %#v", w, got)
					}
				}
			}
		}
	}
}

func TestParseWaitReadsWhatThisReleaseDoesNotWrite(t *testing.T) {
	for text, want := range map[string]Reason{
		"":                                 {},
		"word":                             {Kind: WaitOther, Cause: "word"},
		"web1 naps (step 1 of 2, /a)":      {Kind: WaitOther, Cause: "web1 naps", Step: 1, Steps: 2, Path: "/a"},
		"a is trying it (step 1 of 2, /cu": {Kind: WaitTrying, Host: "a", Step: 1, Steps: 2, Path: "/cu"},

		"a stopped it: no (step 1 of 2, /a): secret (x)": {Kind: WaitStopped, Host: "a", Cause: "no", Step: 1, Steps: 2, Path: "/a"},
		"a stopped it: no (step one, /a)":                {Kind: WaitStopped, Host: "a", Cause: "no", Path: "one, /a"},

		"it waits for the restart lock /locks/hid": {Kind: LockHindered, Lock: "/locks/hid"},
	} {
		if got := ParseWaitV010(text); got != want {
			t.Errorf("%q is read as %#v", text, got)
		}
	}
}

func TestFaultsKeepTheReleasedSentences(t *testing.T) {
	for sentence, r := range map[string]Reason{
		"": {},
		"mirror m: held back: a stopped it: no (step 1 of 2, /a)": {Kind: WaitStopped, Held: true, Mirror: "m", Host: "a", Cause: "no", Step: 1, Steps: 2, Path: "/a"},
		"held back by a; syncagent status on that host shows why": {Kind: WaitStopped, Held: true, Host: "a", Withheld: true},
		"mirror m: held back: its last good text cannot return":   {Kind: WaitOther, Held: true, Mirror: "m", Cause: "its last good text cannot return"},
		"mirror m: the check says: a stopped it: no":              Fault("mirror m: the check says: a stopped it: no"),
		"held back: another host has stopped it":                  {Kind: WaitStoppedAside, Held: true},
		"mirror /a b: it is paused":                               {Kind: Paused, Mirror: "/a b"},
		"a mirror there: it is paused":                            {Kind: Paused, Withheld: true},
		"its policy does not let it read all of this":             {Kind: Unreadable},

		"a mirror or a trigger there fails; syncagent status on that host shows why": {Kind: Failed, Withheld: true},
	} {
		if got := ParseFaultV010(sentence); got != r || r.V010() != sentence {
			t.Errorf("%q is read as %#v, and written as %q", sentence, got, r.V010())
		}
	}
}

func TestWaitingKeepsTheReleasedSentences(t *testing.T) {
	for sentence, r := range map[string]Reason{
		"":                                      {},
		"it waits for its turn: a is trying it": {Kind: WaitTrying, Host: "a"},
		"it waits for its turn":                 {Kind: WaitOther, Withheld: true},

		"its service is stopped for a trial of the services file": {Kind: ServiceInTrial},
	} {
		if got := ParseWaitingV010(sentence); got != r || r.WaitingV010() != sentence {
			t.Errorf("%q is read as %#v, and written as %q", sentence, got, r.WaitingV010())
		}
	}
}

func TestFindV010(t *testing.T) {
	for text, want := range map[string]Reason{
		"mirror m: the check refused it":                                     {},
		"x; held back: a stopped it: no (step 1 of 2, /a); /b is stopped":    {Kind: WaitStopped, Held: true, Host: "a", Cause: "no", Step: 1, Steps: 2, Path: "/a"},
		"held back: a change waits for its turn: a is trying it":             {Kind: WaitTrying, Host: "a"},
		"held back: " + wordsV010[WaitRollout] + "; /b is stopped":           {Kind: WaitRollout, Held: true},
		"a change has not been loaded: a blocks the restart lock /l: so; do": {Kind: LockBlocked, Host: "a", Lock: "/l", Cause: "so", Remedy: "do"},
	} {
		if got := FindV010(text); got != want {
			t.Errorf("%q is read as %#v", text, got)
		}
	}
}
