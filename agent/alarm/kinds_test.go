package alarm

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the table of alarms in docs/operations.md")

// TestAlarmsAreDocumented holds the table of docs/operations.md to Kinds. With -update it writes the table.
func TestAlarmsAreDocumented(t *testing.T) {
	const file = "../../docs/operations.md"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var rows, events []string
	for _, k := range Kinds {
		rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", k.Code, k.Means))
		if k.Restart {
			events = append(events, "`"+k.Code+"`")
		}
	}
	table := regexp.MustCompile(`(?m)^\| code \| what it means \|.*\n\|[-|]+\n((?:\|.*\n)+)`).FindSubmatchIndex(text)
	if table == nil {
		t.Fatalf("%s has no table of alarms", file)
	}
	want := string(text[:table[2]]) + strings.Join(rows, "") + string(text[table[3]:])
	switch {
	case want == string(text):
	case *update:
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("run this test with -update; the table is not:\n%s", strings.Join(rows, ""))
	}
	stay := "stays until you restart the agent: " + strings.Join(events, ", ") + "."
	if !strings.Contains(strings.Join(strings.Fields(string(text)), " "), stay) {
		t.Errorf("the page does not have: %s", stay)
	}
}

// TestAlarmsHaveAKind holds that every code that the program raises is in Kinds, and that each of these is raised
// somewhere.
func TestAlarmsHaveAKind(t *testing.T) {
	t.Parallel()
	raised := map[string]bool{}
	for _, bad := range []string{"halted", "held", "incomplete", "failing", "paused"} { // agent raises them by their state
		raised["mirror-"+bad] = true
	}
	call := regexp.MustCompile(`(?:Raise|[sS]et|SetFor|alarm|Alarm)\("([a-z-]*[a-z])",|(?m)^\s*(?:const )?(?:[aA]larm|[cC]ode)[A-Z]\w+\s+= "([a-z-]*[a-z])"`)
	for _, pattern := range []string{"*.go", "../*.go", "../server/*.go", "../server/listen/*.go", "../certs/*.go", "../mirrors/*.go", "../../crdtstore/*.go", "../../crdtstore/internal/*/*.go", "../../p2p/*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %v", pattern, err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range call.FindAllStringSubmatch(string(text), -1) {
				raised[m[1]+m[2]] = true
			}
		}
	}
	known := map[string]bool{}
	for _, k := range Kinds {
		known[k.Code] = true
		if !raised[k.Code] {
			t.Errorf("nothing raises %s", k.Code)
		}
		if k.Hint == "" || k.Means == "" {
			t.Errorf("%s: no meaning or hint", k.Code)
		}
	}
	for code := range raised {
		if !known[code] {
			t.Errorf("%s is raised and not in Kinds", code)
		}
	}
	if len(raised) < 15 || !slices.ContainsFunc(Kinds, func(k Kind) bool { return k.Code == "diverged" }) {
		t.Errorf("found %d codes only", len(raised))
	}
}
