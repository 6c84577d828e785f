package batch

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestSpoolKeepsEveryLine(t *testing.T) {
	for name, test := range map[string]struct {
		below    string // of the temporary directory
		full     bool   // its file fails after the first write
		inMemory bool
	}{
		"with a file":         {},
		"without a directory": {below: "missing", inMemory: true},
		"with a full disk":    {full: true, inMemory: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("TMPDIR", filepath.Join(dir, test.below))
			var s Spool
			defer s.Close()
			var want, got []string
			for i := range 4000 {
				want = append(want, fmt.Sprintf("/%01000d", i))
				s.Add(want[i])
				if test.full && s.size > 0 && i%100 == 0 {
					readOnly(t, &s)
				}
			}
			err := s.Each(func(line string) error {
				got = append(got, line)
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%d of %d lines: %v", len(got), len(want), err)
			}
			if inMemory := len(s.rest) > spoolMemory; inMemory != test.inMemory {
				t.Errorf("%d bytes are in memory", len(s.rest))
			}
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("a kill would leave %v", left)
			}
		})
	}
}

// readOnly makes further writes to the file of a spool fail.
func readOnly(t *testing.T, s *Spool) {
	t.Helper()
	file, err := os.Open(fmt.Sprint("/proc/self/fd/", s.file.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	_ = s.file.Close()
	s.file = file
}
