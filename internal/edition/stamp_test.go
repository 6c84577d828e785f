package edition

import (
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
)

// fleet has signed texts, the newest first, and a file in a repository with its earlier versions.
type fleet struct {
	texts    []Text
	files    []string
	deployed Stamp
}

func (f *fleet) file() string { return f.files[len(f.files)-1] }

func (f *fleet) sign(m Mark, body string) {
	m.Text = Text{Serial: f.texts[0].Serial + 1, Body: []byte(body)}
	m.Body = m.After(m.Body)
	f.texts = slices.Insert(f.texts, 0, m.Text)
}

func (f *fleet) step(word string) {
	now := f.texts[0]
	switch word {
	case "save":
		f.files = append(f.files, string(now.Saved()))
	case "copy": // as `show` prints it
		f.files = append(f.files, string(now.Body))
	case "edit":
		f.files = append(f.files, f.file()+"edit\n")
	case "revert":
		f.files = append(f.files, f.files[len(f.files)-2])
	case "reset":
		f.files = append(f.files, f.files[0])
	case "undrift":
		f.files = append(f.files, strings.ReplaceAll(f.file(), "drift\n", ""))
	case "crlf":
		f.files = append(f.files, strings.ReplaceAll(f.file(), "\n", "\r\n"))
	case "apply": // the signed text has more than the file
		f.sign(Mark{Edition: Of([]byte(f.file())), Applied: StampOf(now.Network, []byte(f.file()), now.Serial+1)}, f.file()+"carried\n")
	case "deploy": // the file says what is in force
		f.deployed = StampOf(now.Network, []byte(f.file()), now.Serial)
	case "drift":
		f.sign(Mark{Edition: now.Serial + 1, Applied: LastApplied(now)}, string(now.Body)+"drift\n")
	case "unstamp": // the last text is by a release without checksums
		first := comment().FindString(string(now.Body))
		f.texts[0].Body = append(Strip(now.Body), first...)
	case "forget":
		f.texts = f.texts[:1]
	case "move":
		f.texts[0].Network = record.NetworkID{1}
	}
}

func TestUnchanged(t *testing.T) {
	for story, want := range map[string]uint64{ // the serial; 0: the file has changed
		"save":                                    1,
		"save drift":                              1,
		"save drift crlf":                         1,
		"save drift edit":                         0,
		"save drift edit revert":                  1,
		"copy drift drift forget":                 1,
		"drift save drift drift forget":           2,
		"drift copy drift drift forget":           2,
		"drift save drift forget move":            0,
		"save edit apply drift drift forget":      2,
		"save edit apply drift revert":            0,
		"save edit apply drift forget revert":     0,
		"save edit apply revert apply drift":      3,
		"save drift save edit apply reset":        0,
		"save drift save edit apply drift reset":  0,
		"save drift save deploy revert":           0,
		"save drift save deploy drift":            2,
		"save drift save deploy drift save drift": 3,
		"save drift save drift undrift":           0,
		"save edit apply drift unstamp":           2,
		"save edit apply unstamp drift revert":    0,
		"drift unstamp copy drift unstamp":        2,
		"drift unstamp copy drift unstamp forget": 0,
	} {
		f := &fleet{texts: []Text{{Serial: 1, Body: []byte("first\n")}}}
		for word := range strings.FieldsSeq(story) {
			f.step(word)
		}
		if serial, unchanged := Unchanged([]byte(f.file()), f.texts, f.deployed); serial != want || unchanged != (want > 0) {
			t.Errorf("%s: got %d, %t; want %d", story, serial, unchanged, want)
		}
	}
}

func TestFileLines(t *testing.T) {
	m := Mark{Text: Text{Serial: 7}, Applied: Stamp{1, 7}}
	text := append(m.After([]byte("a\nb\n")), "added\n"...)
	if fromFile, later := FileLines(text, 7), FileLines(text, 8); fromFile != 2 || later != 0 {
		t.Errorf("got %d, and %d for a text that only carries the stamp", fromFile, later)
	}
}
