package datacmd

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

func TestImportWritesLargeFilesFirstAndListsThemByName(t *testing.T) {
	dir := t.TempDir()
	for name, size := range map[string]int{"a": record.MaxInlineValue, "b": record.MaxInlineValue + 1, "c": 1} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for flag, want := range map[string]string{"--verbose": "bac", "--dry-run": "abc"} {
		_, kv := apiv1connect.NewKVHandler(clitest.NewAgent()) // it refuses large values, after it has read them
		var out strings.Builder
		run(t.Context(), []string{"--socket", testkit.Serve(t, kv), "import", dir, "/app", flag}, strings.NewReader(""), &out, &out)
		got := ""
		for _, put := range regexp.MustCompile(`(?m)put /app/(.)$`).FindAllStringSubmatch(out.String(), -1) {
			got += put[1]
		}
		if got != want {
			t.Errorf("%s: the order is %q, want %q:\n%s", flag, got, want, &out)
		}
	}
}
