package journal

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestG16_OutputThatAnEarlierReleaseRecordedGoesAtTheStart(t *testing.T) {
	const reason = "web1 stopped it: the check refused it: exit status 1 (step 1 of 2, /app/b)"
	heldFor := func(why string) Stop {
		return Stop{On: true, Values: map[string]StoppedValue{"/app/a": {}, "/app/b": {Version: version(1).String(), Held: why}}}
	}
	for name, c := range map[string]struct{ later, want Stop }{
		"the stop stands":    {heldFor(reason + ": secret (line 2): bad"), heldFor(reason)},
		"the stop has ended": {Stop{}, Stop{Values: map[string]StoppedValue{}}},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "journal")
			j := openTestJournal(t, path)
			for _, stop := range []Stop{heldFor(reason + ": secret"), c.later} {
				if err := j.SetStop(stop); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 { // the second start reads what the first one wrote
				j.Close()
				j = openTestJournal(t, path)
				if got := j.Stop(); !reflect.DeepEqual(got, c.want) {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
				if text, err := os.ReadFile(path); err != nil || bytes.Contains(text, []byte("secret")) {
					t.Errorf("%v: the journal has\n%s", err, text)
				}
			}
			j.Close()
		})
	}
}
