package holdup

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEveryKindHasWordsAndIsInTheManual(t *testing.T) {
	source, err := os.ReadFile("reason.go")
	if err != nil {
		t.Fatal(err)
	}
	manual, err := os.ReadFile("../../docs/api.md")
	if err != nil {
		t.Fatal(err)
	}
	kinds := regexp.MustCompile(`ReasonKind = "(.*)"`).FindAllStringSubmatch(string(source), -1)
	if len(kinds) == 0 {
		t.Fatal("no kinds")
	}
	for _, match := range kinds {
		kind := match[1]
		if (Reason{Kind: ReasonKind(kind), Host: "web1"}).String() == "web1 "+kind {
			t.Errorf("%s has no words", kind)
		}
		if !strings.Contains(string(manual), "`"+kind+"`") {
			t.Errorf("the manual lacks %s", kind)
		}
	}
}

func TestWords(t *testing.T) {
	for want, r := range map[string]Reason{
		"": {},
		"canary web1 goes first (wave 1 of 3, /a)":                            {Kind: WaitNext, Host: "web1", Step: 1, Steps: 3, Path: "/a"},
		FormerMember + " is testing the change (wave 1 of 3, /a)":             {Kind: WaitTrying, Host: FormerMember, Step: 1, Steps: 3, Path: "/a"},
		"the change is soaking on canary web1 (wave 1 of 3, /a)":              {Kind: WaitSoaking, Host: "web1", Step: 1, Steps: 3, Path: "/a", Paths: 1},
		"web2 is testing the change (wave 2 of 3, /a in a change of 2 paths)": {Kind: WaitTrying, Host: "web2", Step: 2, Steps: 3, Path: "/a", Paths: 2},
		"mirror m: held back: web1 stopped it: no":                            {Kind: WaitStopped, Held: true, Mirror: "m", Host: "web1", Cause: "no"},
		"web1 of-a-later-release: why":                                        {Kind: "of-a-later-release", Host: "web1", Cause: "why"},
	} {
		if r.String() != want {
			t.Errorf("%q, want %q", r, want)
		}
	}
}
