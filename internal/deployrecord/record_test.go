package deployrecord

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
)

// The format is frozen: the golden file must stay readable, and must come out the same.
func TestGolden(t *testing.T) {
	want, err := os.ReadFile("testdata/record.golden")
	if err != nil {
		t.Fatal(err)
	}
	made := Record{
		Run: RunID(time.Date(2027, 1, 9, 4, 17, 0, 0, time.UTC), 0x7c1e90a), File: "infra/deploy.yaml",
		Commit: id('c'), Edited: true, Message: "raise the limit",
		Selects:  selects(t, "/config/nginx", "/conf.d", "!/**/*.bak"),
		Policies: []uint64{42},
		Writes:   []Write{{"values", "01a2b3c4d5e60000-" + strings.Repeat("ab", 32), 3}, {Part: "values", Paths: 1}},
		Lineage:  deployed(at("a"), at("ba")).Next(at("cba").of(id('a'), "5d41402abc4b2a76b9719d911017c592")),

		WritesOmitted: 2, ValuesFollow: true,
	}
	read, err := Decode(want)
	if err != nil {
		t.Error(err)
	}
	for _, r := range []Record{made, read} {
		if got, err := r.Encode(); err != nil || string(got) != string(want) {
			t.Errorf("made as\n%s%v", got, err)
		}
	}
	if !read.Drops("/config/nginx/conf.d/a", nil) || read.Drops("/config/nginx/conf.d/a.bak", nil) {
		t.Error("the patterns of a decoded record select other paths")
	}
}

func TestDecode(t *testing.T) {
	for value, want := range map[string]string{
		`{"format": 1, "later": {"a": 1}}`: "",
		``:                                 "not the record",
		`secret`:                           "not the record",
		`{}`:                               "not the record",
		`{"format": 1, "run": ["secret"]}`: "not the record",
		`{"format": 2}`:                    "format 2",
		`{"format": 1, "lineage": {"commit": "../secret"}}`:                    "commit ID",
		`{"format": 1, "selects": [{"prefix": "secret"}]}`:                     "prefix",
		`{"format": 1, "selects": [{"prefix": "/a", "include": ["[secret"]}]}`: "pattern",
	} {
		_, err := Decode([]byte(value))
		if (err == nil) != (want == "") || (err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret"))) {
			t.Errorf("%s: got %v, want %q", value, err, want)
		}
	}
}

func TestEncodeKeepsLimits(t *testing.T) {
	value, err := Record{Message: "\xff" + strings.Repeat("é", MaxMessage), File: "\xff", Writes: make([]Write, maxWrites+3)}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	r, err := Decode(value)
	if err != nil || len(r.Message) > MaxMessage || len(r.Writes) != maxWrites || r.WritesOmitted != 3 {
		t.Errorf("%d bytes of message, %d and %d writes: %v", len(r.Message), len(r.Writes), r.WritesOmitted, err)
	}
}

func TestLargestRecordIsSmallValue(t *testing.T) {
	patterns := func(bytes int) []Selection {
		return []Selection{{Prefix: "/a", Include: []string{strings.Repeat("x", bytes)}}}
	}
	if CheckSelects(patterns(maxSelects-200)) != nil || CheckSelects(patterns(maxSelects)) == nil {
		t.Error("the limit of the selections is not maxSelects")
	}
	commits := slices.Repeat([]string{short(id('a'))}, max(MaxAncestors, maxDeploys))
	value, err := Record{
		File: strings.Repeat("x", 4096), Message: strings.Repeat("\x01", MaxMessage), Selects: patterns(maxSelects),
		Writes:  slices.Repeat([]Write{{"services", record.Version{}.String(), 1000}}, maxWrites),
		Lineage: Lineage{Ancestors: commits, Deploys: commits, Runs: slices.Repeat([]string{RunID(time.Now(), 0)}, maxRuns)},
	}.Encode()
	if err != nil || len(value) > record.MaxInlineValue-1000 { // the rest is for the short fields
		t.Errorf("%d bytes: %v", len(value), err)
	}
}

func TestNames(t *testing.T) {
	long := strings.Repeat("long/", 40)
	for file, want := range map[string]Name{
		"deploy.yaml":         "deploy",
		"infra/deploy.yaml":   "infra-deploy",
		".github/prod v2.yml": "github-prod-v2",
		"größe/deploy":        "größe-deploy",
		".yaml":               "",
		long + "a.yaml":       "",
	} {
		got := DefaultName(file)
		if _, err := ParseName(string(got)); err != nil || record.CheckPath(got.Latest()) != nil || (want != "" && got != want) {
			t.Errorf("%s: got %s: %v", file, got, err)
		}
	}
	if DefaultName(long+"a.yaml") == DefaultName(long+"b.yaml") {
		t.Error("two long paths have one name")
	}
	for _, bad := range []string{"", "..", "a/b", "a b", "{self}", "a\n", "\xff", strings.Repeat("a", maxName+1)} {
		if _, err := ParseName(bad); err == nil {
			t.Errorf("%q is a name", bad)
		}
	}
}
