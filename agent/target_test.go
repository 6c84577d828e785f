package agent_test

import (
	"path/filepath"
	"strings"
	"testing"

	"syncagent/agent"
)

// A password in an address is refused, and not repeated.
func TestTargetKeepsAPasswordToItself(t *testing.T) {
	for _, address := range []string{"https://user:s3cret@host:7426", "https://user:s3cret@host:port"} {
		_, err := agent.DialTargets(agent.Target{Address: address})
		if err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%v", err)
		}
	}
}

func TestUnreachable(t *testing.T) {
	client, err := agent.Dial(filepath.Join(t.TempDir(), "none.sock"))
	if err != nil {
		t.Fatal(err)
	}
	_, err = client.KV.Put(t.Context(), put("/a", ""))
	if e := agent.ErrorOf(err); e.Code != agent.CodeUnreachable || e.Hint == "" {
		t.Errorf("%+v", e)
	}
	t.Log(agent.ErrorOf(err).Message)
	for _, target := range []string{"", "https://x", "http://", "ftp://x", "://"} {
		if _, err := agent.Dial(target); err == nil {
			t.Errorf("%q was accepted", target)
		}
	}
}
