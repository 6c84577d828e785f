package mountpoint

import (
	"path/filepath"
	"testing"
)

func TestOldKernelsGiveTheSameAnswers(t *testing.T) {
	t.Parallel()
	temp, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ofTemp := Of(filepath.Dir(temp))
	for dir, want := range map[string]string{"/": "/", "/proc": "/proc", "/proc/1": "/proc", temp: ofTemp, temp + "/not/there": ofTemp} {
		now, old := Of(dir), find(dir, differsFromParent)
		if now != want || old != want || want == "" {
			t.Errorf("%s lies in %q, and on an old kernel in %q; want %q", dir, now, old, want)
		}
	}
}
