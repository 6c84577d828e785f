package mirrors

import (
	"reflect"
	"testing"

	"syncagent/internal/holdup"
	"syncagent/sync/mirror"
)

func TestRulingReachesAService(t *testing.T) {
	t.Parallel()
	values := func(path string) []mirror.Planned { return []mirror.Planned{{Path: path}} }
	sent := ruling{
		change: gateTurn{Turn: mirror.Turn{Held: true, Why: holdup.Reason{Kind: holdup.WaitLock}, Culprit: "/p/site"}, released: values("/p/early")},
		aside:  gateTurn{needsLock: true},
		lifted: values("/p/lifted"),
		retry:  true,
	}
	// A change of no value, such as an edited template, waits for nobody.
	withoutValues := ruling{change: gateTurn{Turn: mirror.Turn{Take: true}}, lifted: sent.lifted, retry: true}
	for name, c := range map[string]struct {
		about changes
		want  ruling
	}{
		"values wait at both gates": {changes{waiting: values("/p/site"), aside: values("/p/backend")}, sent},
		"no value waits":            {changes{}, withoutValues},
	} {
		if got := rulingOf(sent.message(c.about)); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: the service gets %+v, want %+v", name, got, c.want)
		}
	}
}
