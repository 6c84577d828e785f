package convert

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"syncagent/internal/text/shell"
)

func TestVariablesAreReadBackExactly(t *testing.T) {
	values := []string{"", " a b ", "it's", `"`, `\`, `a\nb`, "a\\\nb", "$(echo x) `echo x` $HOME ${A}", "a\n# b\n\n", "~/x;*!%i", "größe\t💻"}
	var file strings.Builder
	w, script, imported := ToEnv(&file), `printf '%s\0'`, ""
	for i, value := range values {
		if err := w.Write(fmt.Sprintf("db/v-%02d", i), nil, strings.NewReader(value)); err != nil {
			t.Fatal(err)
		}
		script += fmt.Sprintf(` "$db_v_%02d"`, i)
		imported += fmt.Sprintf("db_v_%02d=%s;", i, value)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("sh", "-c", file.String()+script).Output()
	if want := strings.Join(values, "\x00") + "\x00"; err != nil || string(out) != want {
		t.Errorf("a shell reads %q, %v from\n%s", out, err, &file)
	}
	if got, err := read(file.String(), "env"); err != nil || got != imported {
		t.Errorf("an import reads %q, %v", got, err)
	}
}

func TestWhatIsNoVariableIsLeftOut(t *testing.T) {
	var file strings.Builder
	w := ToEnv(&file)
	if err := w.Write("a/b", nil, strings.NewReader("1")); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"a_b": "2", "1a": "", "a b": "", "a=b": "", "$(x)": "", "ä": "", "zero": "\x00", "binary": "\xff", "escape": "\x1b", "long": strings.Repeat("x", shell.MaxVariable),
	} {
		if _, unfit := errors.AsType[UnfitError](w.Write(name, nil, strings.NewReader(value))); !unfit {
			t.Errorf("%s is taken", name)
		}
	}
	if err := w.Close(); err != nil || file.String() != "a_b=\"1\"\n" {
		t.Errorf("%q, %v", &file, err)
	}
}
