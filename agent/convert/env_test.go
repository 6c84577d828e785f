package convert

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

func TestEnvWarnsOfWhatAShellReadsDifferently(t *testing.T) {
	for text, warns := range map[string]bool{
		"A=\"x`id`\"": true, `A="x\\$HOME"`: true, "A=~/data": true, "A=/bin:~/bin": true, "A=two words": true, "A=x&y": true,
		"A = x": true, "A= x": true, `A="x"#y`: true, `A="-----BEGIN X\n"`: true,
		"A=x$[1+1]": true, `A="$[1]"`: true, "export A={a,b}": true, "A={a,b}": false, "export={a,b}": false,
		"A=\"x\\`\"": false, `A="x\$HOME"`: false, `A="~/a b&c" # remark`: false, "A='`id` $HOME'": false, "A=a~b*": false, "A= ": false,
		"export A=x \r": false, `A="5$"`: false, `A="\\n"`: false, "A=~/old\nA=new": false,
	} {
		var got []string
		err := Read(strings.NewReader(text+"\n"), "env", func(v *Value) error {
			got = append(got, v.Warning)
			return nil
		})
		if err != nil || len(got) != 1 || (got[0] != "") != warns {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
}

func TestEnvJoinsAdjacentQuotedParts(t *testing.T) {
	for text, want := range map[string]string{
		`A='Ann'"'"'s shop'`: "A=Ann's shop;", `A='Ann'\''s'`: "A=Ann's;", `export A=''"'"'a'"''" # remark`: "A='a'';",
		`A="a; export B=c"`: "A=a; export B=c;", `export A='a B=c; export D=e'`: "A=a B=c; export D=e;",
		`A='a'"$B"`: "", `A='a'b`: "", `A='a'"b`: "", `A='a' 'b'`: "", `A=a; export B=c`: "", `A='a'; export B=c`: "",
	} {
		got, err := read(text+"\n", "env")
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

// The manual lets a shell expand a file with export -p.
func TestEnvReadsWhatAShellAndTheExportWrite(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	pieces := []string{"'", `"`, `\`, "$", "`", " ", "\n", "#", "; export B=c", "export ", "=", "a", "n", "{", "ä"}
	var exported, want strings.Builder
	w := ToEnv(&exported)
	for i := range 200 {
		name, value := fmt.Sprintf("V%03d", i), ""
		for range random.IntN(7) {
			value += pieces[random.IntN(len(pieces))]
		}
		if err := w.Write(name, nil, strings.NewReader(value)); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&want, "%s=%s;", name, value)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"export": exported.String()}
	if dash, err := exec.LookPath("dash"); err == nil {
		shell := exec.Command(dash, "-ac", exported.String()+"export -p")
		shell.Env = []string{}
		printed, err := shell.Output()
		if err != nil {
			t.Fatal(err)
		}
		_, texts["dash"], _ = strings.Cut(string(printed), "\n") // PWD comes first
	}
	for writer, text := range texts {
		if got, err := read(text, "env"); err != nil || got != want.String() {
			t.Errorf("%s: got %q, %v; want %q", writer, got, err, &want)
		}
	}
}
