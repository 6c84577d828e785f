package convert

import (
	"strings"
	"testing"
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
