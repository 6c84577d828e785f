package foreignconfig

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// runConverted runs a command of confd as on a host without the private view. The file says "old", its staged version "new", and its
// neighbour "types".
func runConverted(t *testing.T, command, name string, isCheck bool) (string, error) {
	t.Helper()
	dir, staged := t.TempDir(), t.TempDir()
	write := func(dir, name, text string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600) }
	if err := errors.Join(write(dir, name, "old"), write(dir, "types", "types"), write(staged, name, "new")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", convertCommand(command, filepath.Join(dir, name), isCheck))
	cmd.Env = append(os.Environ(), "SYNCAGENT_DIR="+dir, "SYNCAGENT_STAGED="+staged)
	out, err := cmd.CombinedOutput()
	if left, _ := os.ReadDir(dir); len(left) != 2 {
		t.Errorf("%s leaves %v", cmd.Args[2], left)
	}
	return string(out), err
}

func TestConvertedCommandsFindTheirFile(t *testing.T) {
	for _, name := range []string{"a.cfg", "it's a $file"} {
		for _, word := range []string{"{{.src}}", "'{{ .src }}'", `"{{.src }}"`, `''"{{- .src -}}"`, `"$(echo '{{.src}}')"`, `"$(:){{.src}}"`} {
			for isCheck, want := range map[bool]string{true: "newold", false: "oldold"} {
				got, err := runConverted(t, `: "'" \'; cat `+word+" {{.dest}}", name, isCheck)
				if err != nil || got != want {
					t.Errorf("%s for %s: got %q, %v; want %q", word, name, got, err, want)
				}
			}
		}
	}
}

func TestConvertedCheckJudgesTheNewFileAmongItsNeighbours(t *testing.T) {
	for command, passes := range map[string]bool{
		`grep new {{.src}} && cat "$(dirname {{.src}})/types"`: true,
		"exec grep new {{.src}} # a comment":                   true,
		"(grep new {{.src}});":                                 true,
		"grep old {{.src}}":                                    false,
	} {
		if out, err := runConverted(t, command, "a.cfg", true); (err == nil) != passes {
			t.Errorf("%s: %q, %v", command, out, err)
		}
	}
}
