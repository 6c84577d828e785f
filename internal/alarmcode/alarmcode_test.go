package alarmcode

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the alarms into docs/alarms.md, docs/troubleshooting.md and configs/alerts.yml")

func TestTable(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range kinds {
		if k.Means == "" || k.Hint == "" || seen[k.Code] {
			t.Errorf("%s: want one row, with a meaning and a hint", k.Code)
		}
		seen[k.Code] = true
		for why, advice := range k.ByCause {
			if Hint(k.Code, why) != advice {
				t.Errorf("%s: another row has advice for the cause %s, too", k.Code, why)
			}
			if CauseOf(advice) != why || CauseOf(k.Hint) != "" {
				t.Errorf("%s: the advice for %s does not identify that cause", k.Code, why)
			}
		}
	}
	if Hint(MirrorHeld, "of a later release") != Of(MirrorHeld).Hint || Hint(MirrorFailing, CauseLink) == Of(MirrorFailing).Hint {
		t.Error("only a known cause has advice of its own")
	}
}

// codesOf returns the codes of the rows that match.
func codesOf(matches func(Kind) bool) (codes []string) {
	for _, k := range kinds {
		if matches(k) {
			codes = append(codes, k.Code)
		}
	}
	return codes
}

func TestGeneratedManual(t *testing.T) {
	quoted := func(matches func(Kind) bool) string { return "`" + strings.Join(codesOf(matches), "`, `") + "`" }
	var meanings, now, today strings.Builder
	var urgencies []Urgency
	for _, k := range kinds {
		fmt.Fprintf(&meanings, "| `%s` | %s |\n", k.Code, k.Description())
		if k.Urgency == (Urgency{}) || slices.Contains(urgencies, k.Urgency) {
			continue
		}
		urgencies = append(urgencies, k.Urgency)
		rows := &today
		if k.Urgency.Pages {
			rows = &now
		}
		fmt.Fprintf(rows, "| %s | %s |\n", quoted(func(other Kind) bool { return other.Urgency == k.Urgency }), k.Urgency.Text)
	}
	const tableAfter = `(?m)^\| %s \|\n\|[-|]+\n((?:\|.*\n)+)`
	generate(t, "../../docs/troubleshooting.md", map[string]string{
		fmt.Sprintf(tableAfter, `alarms \| how urgent`): now.String() + today.String() + "| all others | on the next working day |\n",
	})
	generate(t, "../../docs/alarms.md", map[string]string{
		fmt.Sprintf(tableAfter, `code \| what it means`): meanings.String(),
		`stays until you restart the agent:\s([^.]*)\.`:  quoted(func(k Kind) bool { return k.Ends == AtRestart }),
		`A restart also ends\s([^.]*),\seven if`:         quoted(func(k Kind) bool { return k.Ends == WithCauseOrRestart }),
	})
}

// In the rules, a comment "Generated: NAME" stands before the list of codes that it names.
func TestGeneratedAlerts(t *testing.T) {
	pages := func(k Kind) bool { return k.Urgency.Pages && !k.OwnRule }
	// Earlier agents do not say which mirror raises an alarm, so no page can count their mirrors.
	pagesForHost := func(k Kind) bool { return pages(k) && (!k.Spreads || IsOfMirror(k.Code)) }
	pagesForMirror := func(k Kind) bool { return pages(k) && IsOfMirror(k.Code) && !k.Spreads }
	parts := map[string]string{}
	for name, matches := range map[string]func(Kind) bool{
		"urgent on one host":         pagesForHost,
		"alarms with another alert":  func(k Kind) bool { return pagesForHost(k) || (k.OwnRule && !k.Spreads) },
		"urgent on many hosts":       func(k Kind) bool { return pages(k) && !pagesForHost(k) },
		"urgent for one mirror":      pagesForMirror,
		"urgent for many mirrors":    func(k Kind) bool { return pagesForHost(k) && k.Spreads && k.Code != TriggerFailed },
		"mirrors with another alert": pagesForMirror,
	} {
		parts[`# Generated: `+name+`\n[^~]*~"([^"]*)"`] = strings.Join(codesOf(matches), "|")
	}
	generate(t, "../../configs/alerts.yml", parts)
}

// generate checks that the first group of each pattern has its text in a file. With -update it writes the texts there.
func generate(t *testing.T, file string, parts map[string]string) {
	t.Helper()
	old, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text := string(old)
	for pattern, part := range parts {
		at := regexp.MustCompile(pattern).FindStringSubmatchIndex(text)
		if at == nil {
			t.Fatalf("nothing in %s matches %s", file, pattern)
		}
		text = text[:at[2]] + part + text[at[3]:]
	}
	switch {
	case text == string(old):
	case !*update:
		t.Errorf("%s is not up to date: go test ./internal/alarmcode -update", file)
	default:
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
