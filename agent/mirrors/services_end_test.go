package mirrors

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
)

func TestEndOfServiceOutlastsRestart(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "services.json")
	load := func() *services {
		t.Helper()
		s, err := newServices(nil, file, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := load()
	for _, word := range []string{"held", "ok"} {
		r := report("/srv/files", "pull")
		r.Mirror.State = word
		if _, _, err := s.take(r); err != nil || len(s.stopped()) > 0 {
			t.Fatalf("%s: while it runs: %v, %v", word, s.stopped(), err)
		}
		s.endSilent(time.Now().Add(2 * reportKept))
		before := s.stopped()
		if len(before) != 1 || before[0].GetFilesBehind() != (word == "held") {
			t.Fatalf("%s: stopped are %v", word, before)
		}
		if after := load().stopped(); len(after) != 1 || !proto.Equal(after[0], before[0]) {
			t.Errorf("%s: after a restart %v, want %v", word, after, before)
		}
	}
}
