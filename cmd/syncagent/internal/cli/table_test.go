package cli

import (
	"strings"
	"testing"
)

func TestFittedTable(t *testing.T) {
	head := []string{"HOST", "STORED", "PROBLEM"}
	rows := [][]string{{"web1-abcd", "yes", "mirror app: the check refused the file /conf/app.ini"}, {"web2", "no", ""}}
	for columns, want := range map[int]string{
		0: `HOST       STORED  PROBLEM
web1-abcd  yes     mirror app: the check refused the file /conf/app.ini
web2       no
`,
		50: `HOST       STORED  PROBLEM
web1-abcd  yes     mirror app: the check refused
                     the file /conf/app.ini
web2       no
`,
		40: `HOST       STORED
web1-abcd  yes
  mirror app: the check refused the file
  /conf/app.ini
web2       no
`,
	} {
		var got strings.Builder
		FittedTable(&got, head, rows, columns)
		if got.String() != want {
			t.Errorf("%d columns:\n%swant\n%s", columns, &got, want)
		}
	}
}

func TestFitKeepsACommandOnOneLine(t *testing.T) {
	const want = "hint: see how far they are:\n  `syncagent hosts /conf`"
	if got := Fit("hint: see how far they are: `syncagent hosts /conf`", 45); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
