package test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestReleaseScriptPublishesOnlyWhatMatches(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	script, err := filepath.Abs("../tools/release.sh")
	if err != nil {
		t.Fatal(err)
	}
	const changelog = "## 1.2.30\nlater\n## 1.2.3\nnews\n## 1.2.2\nearlier\n"
	for name, c := range map[string]struct {
		tag, changelog, deb, says string
		published                 bool
	}{
		"all matches":     {"v1.2.3", changelog, "whole", "--notes news dist/SHA256SUMS dist/a.deb\n", true},
		"another tag":     {"v1.2.2", changelog, "whole", "or tag v1.2.3", false},
		"no news":         {"v1.2.3", "## 1.2.2\nearlier\n", "whole", "no section for 1.2.3", false},
		"changed package": {"v1.2.3", changelog, "damaged", "a.deb", false},
	} {
		t.Run(name, func(t *testing.T) {
			source := t.TempDir()
			for file, text := range map[string]string{
				"cmd/syncagent/internal/cli/version.go": "const release = \"1.2.3\"\n",
				"CHANGELOG.md":                          c.changelog,
				"dist/a.deb":                            c.deb,
				"dist/SHA256SUMS":                       fmt.Sprintf("%x  a.deb\n", sha256.Sum256([]byte("whole"))),
			} {
				file = filepath.Join(source, file)
				if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command("bash", "-c", `gh() { echo gh "$@"; }; . "$0"`, script, "publish", c.tag)
			cmd.Dir = source
			out, err := cmd.CombinedOutput()
			published := strings.Contains(string(out), "gh release create "+c.tag)
			if published != c.published || (err == nil) != c.published || !strings.Contains(string(out), c.says) {
				t.Errorf("want %q, got %v:\n%s", c.says, err, out)
			}
		})
	}
}
