package agent_test

import (
	"os"
	"path/filepath"
	"testing"

	"syncagent/agent"
)

// These commands work in a service, where the shell runs them with the variables of its unit.
func TestCommandsOfTheAgentWorkAsThoseOfAService(t *testing.T) {
	t.Parallel()
	out := t.TempDir()
	read := func(file string) string { b, _ := os.ReadFile(filepath.Join(out, file)); return string(b) }
	script := `echo "$PREFIX$TEMPLATE $DIR$FILE" >"$DIR$FILE.ran"`
	if err := os.WriteFile(out+"/without-shebang", []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	change := agent.ChangeConfig{Check: []string{"true>$DIR$FILE.checked"}, OnChange: []string{out + "/without-shebang"}}
	a := startAgent(t, func(c *agent.Config) {
		c.Mirrors = []agent.MirrorConfig{
			{Name: "a", Prefix: "/m", Dir: out + "/a", Mode: "pull", ChangeConfig: change},
			{Name: "b", Prefix: "/m", Dir: out + "/b", Mode: "pull", ChangeConfig: change},
		}
		c.Templates = []agent.TemplateConfig{{Source: "/m/x", FromStore: true, Destination: out + "/t/text", ChangeConfig: agent.ChangeConfig{OnChange: change.OnChange}}}
	})
	if err := a.put("/m/x", "1"); err != nil {
		t.Fatal(err)
	}
	for file, from := range map[string]string{"a": "/m", "b": "/m", "t/text": "/m/x"} {
		eventually(t, "the command of "+file+" has run", func() bool { return read(file+".ran") == from+" "+out+"/"+file+"\n" })
	}
	if _, err := os.Stat(out + "/a.checked"); err != nil {
		t.Error(err)
	}
}
