package valuecmd

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

func TestPipedWatchTellsVersionsOfOneSecondApart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		lines := newPipedLines(&out)
		for _, path := range []string{"/a", "/b", "/a", "/a", "/b"} {
			time.Sleep(300 * time.Millisecond)
			hlc := record.HLC(time.Now().UnixMilli() << 16)
			e := &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_DELETE, Entry: &apiv1.Entry{Path: path, Hlc: hlc.String(), Alias: "x"}}
			if err := lines.add(e); err != nil {
				t.Fatal(err)
			}
		}
		want := "2000-01-01T00:00:00.300Z delete /a  x\n2000-01-01T00:00:00Z delete /b  x\n2000-01-01T00:00:00.900Z delete /a  x\n"
		if out.String() != want {
			t.Errorf("after the first second it has printed\n%swant\n%s", &out, want)
		}
		lines.flush()
		want += "2000-01-01T00:00:01Z delete /a  x\n2000-01-01T00:00:01Z delete /b  x\n"
		if out.String() != want {
			t.Errorf("in the end it has printed\n%swant\n%s", &out, want)
		}
	})
}
