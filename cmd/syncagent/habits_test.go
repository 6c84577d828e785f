//go:build linux && !client

package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// withoutAgent runs a command line against a socket that does not exist.
func withoutAgent(t *testing.T, line string, stderr io.Writer) (code int) {
	dir := t.TempDir()
	args := append(strings.Fields(line), "--socket", filepath.Join(dir, "none"), "--config", filepath.Join(dir, "none.yaml"))
	return program().Run(t.Context(), args, strings.NewReader(""), io.Discard, stderr)
}

func TestHabitsGetAHint(t *testing.T) {
	for line, want := range map[string]string{
		"kv get -recurse a":                 "leave out kv",
		"sync a b":                          "syncagent import DIR PREFIX",
		"-avz a b":                          "syncagent import DIR PREFIX",
		"get --prefix /a":                   "syncagent ls PREFIX --values",
		"get /a -keys":                      "lists only the paths",
		"rm -recurse /a":                    "syncagent rm -r",
		"put -modify-index=SECRET /a b":     "--if-version",
		"put /a -wSECRET":                   "put -- before a value",
		"put /a b -wait all":                "did you mean --wait?",
		"import -vaz a /a":                  "leave it out",
		"acl remove web3 --group @lb":       "the `group` line",
		"acl retire web3 --group @lb":       "the `group` line",
		"services convert --back":           "install 0.10.0 first",
		"--endpoints=127.0.0.1:2379 get /a": "--server",
	} {
		var stderr strings.Builder
		code := withoutAgent(t, line, &stderr)
		if code != cli.ExitUsage || !strings.Contains(stderr.String(), want) || strings.Contains(stderr.String(), "SECRET") {
			t.Errorf("%s: exit code %d, want %q in\n%s", line, code, want, &stderr)
		}
	}
}

func TestHabitsSuggestCommandsThatExist(t *testing.T) {
	suggested := regexp.MustCompile("`syncagent ([^`]*)`")
	root := program().Root()
	for _, h := range cli.Habits {
		for _, m := range suggested.FindAllStringSubmatch(h.Hint, -1) {
			cmd, rest, err := root.Find(strings.Fields(m[1]))
			if err == nil {
				err = cmd.ParseFlags(rest)
			}
			if err == nil && len(rest) > 0 {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s: %v", m[0], err)
			}
		}
	}
}

func TestTimeWithoutAZoneIsSpelledOut(t *testing.T) {
	moment := " means " + time.Date(2020, 1, 2, 18, 55, 0, 0, time.Local).UTC().Format(time.RFC3339)
	for line, want := range map[string]string{
		"restore /a --at 2020-01-02T18:55":     moment,
		"history /a --since 2020-01-02T18:55":  moment,
		"token --expires 2020-01-02T18:55":     moment,
		"acl invite @hosts --until 2020-01-02": " means 2020-01-02T00:00:00Z",
		"restore /a --at 2020-01-02T18:55:00Z": "",
		"restore /a --at 10m":                  "",
	} {
		shown := clitest.OnTerminal(t, func(terminal *os.File) { withoutAgent(t, line, terminal) })
		if got := regexp.MustCompile(` means \S+`).FindString(shown); got != want {
			t.Errorf("%s: want %q in\n%s", line, want, shown)
		}
		var piped strings.Builder
		withoutAgent(t, line, &piped)
		if strings.Contains(piped.String(), " means ") {
			t.Errorf("%s prints into a pipe:\n%s", line, &piped)
		}
	}
}
