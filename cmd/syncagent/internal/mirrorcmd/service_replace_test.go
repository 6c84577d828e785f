package mirrorcmd

import (
	"os"
	"slices"
	"strings"
	"testing"

	"syncagent/agent/services/unit"
)

func TestReplacedServiceNamesWhatChanges(t *testing.T) {
	fakeSystemd(t)
	dir := t.TempDir()
	for _, step := range []struct {
		typed, flags string // added to the file by hand; given to the command
		want         []string
	}{
		{"", "--file-mode 0600 --on-change secret1 --check secret2 --splay 1s", nil},
		{"", "--file-mode 0600 --on-change secret1 --check secret2 --splay 1s", nil},
		{"", "-y --file-mode 0640 --on-change secret3 --check secret2 --rollback", []string{
			"gets --file-mode=0640 instead of 0600", "gets another --on-change", "gets --rollback", "loses --splay=1s",
		}},
		{"    owner: shop\n", "-y --on-change secret3 --rollback", []string{
			"loses --check", "loses --file-mode=0640", "loses --owner=shop",
		}},
		{"sign_off: true\n", "-y", []string{"loses --on-change", "loses --rollback", "loses --sign-off"}},
	} {
		if text, err := os.ReadFile(unit.Files + "/services/mirror-web.yaml"); err == nil {
			if err := os.WriteFile(unit.Files+"/services/mirror-web.yaml", append(text, step.typed...), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, says := makeService(t, "web", "/a "+dir+" "+step.flags)
		var got []string
		for line := range strings.Lines(says) {
			if strings.Contains(line, "@web gets") || strings.Contains(line, "@web loses") {
				got = append(got, strings.NewReplacer("syncagent: ", "", "syncagent-mirror@web ", "", "\n", "").Replace(line))
			}
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("%s: got %q, want %q\n%s", step.flags, got, step.want, says)
		}
	}
}

func TestServiceLosesNoSettingWithoutYes(t *testing.T) {
	fakeSystemd(t)
	dir := t.TempDir()
	for _, c := range []struct {
		first, second string
		refused       bool
	}{
		{"--file-mode=0600", "", true},
		{"--check=secret", "", true},
		{"--on-change=secret", "", true},
		{"--mode=push --exclude=.env", "--mode=push --max-delete=100%", true},
		{"--on-change=true --splay=1s", "--on-change=true", true},
		{"--sign-off", "", true},
		{"--state-dir=" + t.TempDir(), "", true},
		{"--mode=pull", "", false}, // the default
		{"--exclude=a", "--exclude=b", false},
		{"--exclude=a", "--exclude=a --file-mode=0600", false},
		{"--on-change=true --rollback", "--on-change=true --rollback=false", false},
	} {
		makeService(t, "web", "/a "+dir+" -y "+c.first)
		before, _ := os.ReadFile(unit.Files + "/services/mirror-web.yaml")
		_, says := makeService(t, "web", "/a "+dir+" "+c.second)
		after, _ := os.ReadFile(unit.Files + "/services/mirror-web.yaml")
		stays, asks := string(before) == string(after), strings.Contains(says, "add -y")
		if asks != c.refused || (c.refused && !stays) || strings.Contains(says, "secret") || strings.Contains(string(before), "yes") {
			t.Errorf("%q after %q: the service stays: %v: %s", c.second, c.first, stays, says)
		}
	}
}

func TestServiceWarnsThatItDropsTheGlobalTimeout(t *testing.T) {
	fakeSystemd(t)
	dir := t.TempDir()
	for flag, warns := range map[string]bool{"--timeout": true, "--command-timeout": false} {
		installed, says := makeService(t, "web", "/a "+dir+" --on-change true "+flag+" 2m")
		if !installed || strings.Contains(says, "--command-timeout limits") != warns {
			t.Errorf("%s: installed %v: %s", flag, installed, says)
		}
	}
}
