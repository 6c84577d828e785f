//go:build linux && !client

package datacmd

import (
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

func TestEachLossKeepsOneEarlierBackup(t *testing.T) {
	name := filepath.Join(t.TempDir(), "backup")
	for night, written := range []int64{1000, 1000, 1000, 2000, 2000} {
		if err := os.WriteFile(name, []byte(strconv.Itoa(night)), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := keepBeforeLoss(&cli.Env{Stderr: io.Discard}, name, &apiv1.BackupResponse{LostPaths: 1, LostWrittenMs: written}); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	kept, _ := filepath.Glob(name + ".before-loss-*")
	nights := ""
	for _, file := range kept {
		content, _ := os.ReadFile(file)
		nights += string(content)
	}
	if nights != "03" {
		t.Errorf("%q have the nights %q", kept, nights)
	}
}
