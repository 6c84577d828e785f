package agent_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"syncagent/agent"
	apiv1 "syncagent/agent/api/v1"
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
		c.Templates = []agent.TemplateConfig{{Source: "/m/x", FromStore: true, Destination: out + "/t/text", OnChange: change.OnChange}}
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

func TestAgentMirrorsSingleFiles(t *testing.T) {
	t.Parallel()
	out := t.TempDir()
	read := func(file string) string { b, _ := os.ReadFile(filepath.Join(out, file)); return string(b) }
	if err := errors.Join(os.WriteFile(out+"/existing", nil, 0o644), os.Mkdir(out+"/kept", 0o755)); err != nil {
		t.Fatal(err)
	}
	a := startAgent(t, func(c *agent.Config) {
		c.Mirrors = []agent.MirrorConfig{
			{Prefix: "/all", Dir: out + "/outer", Mode: "pull"},
			{Prefix: "/conf/declared", File: out + "/outer/declared", Mode: "pull"},
			{Prefix: "/conf/existing", Dir: out + "/existing", Mode: "pull"},
			{Prefix: "/conf/late", Dir: out + "/late", Mode: "pull"},
			{Prefix: "/conf/kept", Dir: out + "/kept", Mode: "pull"},
		}
	})
	eventually(t, "all mirrors run", func() bool {
		return !slices.ContainsFunc(a.status().GetMirrors(), func(m *apiv1.Mirror) bool { return m.GetState() != "ok" })
	})
	if _, err := os.Lstat(out + "/late"); err == nil {
		t.Error("something was made before the first value")
	}
	for _, file := range []string{"outer/declared", "existing", "late"} {
		if err := a.put("/conf/"+filepath.Base(file), file); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the file "+file, func() bool { return read(file) == file })
	}
	if err := a.put("/conf/kept", "1"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "an alarm names the setting", func() bool {
		return slices.ContainsFunc(a.status().GetAlarms(), func(alarm *apiv1.Alarm) bool { return strings.Contains(alarm.GetMessage(), "`file`") })
	})
}
