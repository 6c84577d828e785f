package cli

import (
	"runtime/debug"
	"testing"
)

func TestVersionNamesReleaseAndCommit(t *testing.T) {
	commit := debug.BuildSetting{Key: "vcs.revision", Value: "0a1b2c3d4e5f60718293a4b5c6d7e8f901234567"}
	for _, c := range []struct {
		name, linked string
		settings     []debug.BuildSetting
		want         string
	}{
		{"a source without git", "", nil, release},
		{"go build", "", []debug.BuildSetting{commit, {Key: "vcs.modified", Value: "false"}}, release + "+0a1b2c3d"},
		{"go build of edited files", "", []debug.BuildSetting{{Key: "vcs.modified", Value: "true"}, commit}, release + "+0a1b2c3d-dirty"},
		{"the linker has set it", "1.2.3+0a1b2c3", []debug.BuildSetting{commit}, "1.2.3+0a1b2c3"},
	} {
		if got := describeBuild(c.linked, c.settings).Version; got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
