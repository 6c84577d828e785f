package test

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestGuarantees(t *testing.T) {
	faults, err := checkGuarantees(os.DirFS(".."))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		t.Error(f)
	}
}

var (
	testName  = regexp.MustCompile(`\bTestG[0-9]+_\w+`)
	number    = regexp.MustCompile(`^G[0-9]+$`)
	testFunc  = regexp.MustCompile(`(?m)^func (TestG[0-9]+_\w+)\(`)
	guarantee = regexp.MustCompile(`(?m)^- \*\*(G[0-9]+)\*\* (.*)$`)
	tableRow  = regexp.MustCompile(`(?m)^\| (G[0-9]+) \| (.*)$`)
)

// checkGuarantees holds ARCHITECTURE.md to the tests: it states every guarantee whose number a test bears, and names at least one of
// these tests. The tests that it names for a guarantee exist and bear its number.
func checkGuarantees(tree fs.FS) (faults []string, err error) {
	text, err := fs.ReadFile(tree, "ARCHITECTURE.md")
	if err != nil {
		return nil, err
	}
	exist, err := guaranteeTests(tree)
	if err != nil {
		return nil, err
	}
	stated := map[string]string{}
	for _, m := range guarantee.FindAllStringSubmatch(string(text), -1) {
		stated[m[1]] = m[2]
	}
	for _, m := range tableRow.FindAllStringSubmatch(string(text), -1) {
		if stated[m[1]] != "" {
			stated[m[1]] += "\n" + m[2]
		}
	}
	all := slices.Collect(maps.Keys(stated))
	for _, name := range exist {
		all = append(all, numbers(name)...)
	}
	slices.Sort(all)
	for _, g := range slices.Compact(all) {
		if stated[g] == "" {
			faults = append(faults, g+" is not stated")
			continue
		}
		named := testName.FindAllString(stated[g], -1)
		for _, name := range named {
			if !slices.Contains(numbers(name), g) {
				faults = append(faults, g+" is held by "+name+", which bears another number")
			}
			if !slices.Contains(exist, name) {
				faults = append(faults, name+" is named and does not exist")
			}
		}
		if len(named) == 0 {
			faults = append(faults, g+" names no test")
		}
	}
	return faults, nil
}

// numbers returns the guarantees whose numbers a test bears, as in TestG4_G10_Name.
func numbers(test string) (all []string) {
	for part := range strings.SplitSeq(strings.TrimPrefix(test, "Test"), "_") {
		if !number.MatchString(part) {
			break
		}
		all = append(all, part)
	}
	return all
}

// guaranteeTests finds the tests that bear a number.
func guaranteeTests(tree fs.FS) (names []string, err error) {
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if slices.Contains(ignored, name) {
				return fs.SkipDir
			}
			return nil
		}
		if ok, _ := path.Match("*_test.go", path.Base(name)); !ok {
			return nil
		}
		src, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		for _, m := range testFunc.FindAllStringSubmatch(string(src), -1) {
			names = append(names, m[1])
		}
		return nil
	})
	return names, err
}

func TestGuaranteesReports(t *testing.T) {
	const test = "func TestG3_LastWins(t *testing.T) {}\n"
	const good = "- **G3** Promise.\n\n| G3 | `TestG3_LastWins` |\n"
	for name, tc := range map[string]struct{ text, src, want string }{
		"named and there":            {good, test, ""},
		"tested and not stated":      {good, test + "func TestG15_Restore(", "G15 is not stated"},
		"stated and not tested":      {good + "- **G4** Promise.\n", test, "G4 names no test"},
		"named and not there":        {"- **G3** Promise. TestG3_Other\n", test, "TestG3_Other is named and does not exist"},
		"there and none named":       {"- **G3** Promise.\n", test, "G3 names no test"},
		"two numbers":                {"- **G9** TestG3_G9_Both\n", "func TestG3_G9_Both(", "G3 is not stated"},
		"named below another number": {good + "- **G1** TestG3_LastWins\n", test, "G1 is held by TestG3_LastWins"},
	} {
		t.Run(name, func(t *testing.T) {
			faults, err := checkGuarantees(fstest.MapFS{
				"ARCHITECTURE.md": {Data: []byte(tc.text + "\nEnd.\n")},
				"a/a_test.go":     {Data: []byte(tc.src)},
			})
			if err != nil {
				t.Fatal(err)
			}
			got := strings.Join(faults, "\n")
			if tc.want == "" && got != "" || !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
