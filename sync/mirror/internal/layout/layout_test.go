package layout

import (
	"strings"
	"testing"
)

func TestNamesThatCannotBeFiles(t *testing.T) {
	t.Parallel()
	for rel, bad := range map[string]bool{
		"": true, ".syncagent": true, ".syncagent-mirror": true, "a/.syncagentx/b": true, "a/../b": true, "a\x00b": true,
		"a/" + strings.Repeat("x", 256): true, "a//b": true,
		"a": false, "a/b": false, ".hidden": false, "..a": false, "x.syncagent": false, strings.Repeat("x", 255): false,
	} {
		if got := CheckName(rel); (got != "") != bad {
			t.Errorf("refuse(%.30q) = %q", rel, got)
		}
	}
}
