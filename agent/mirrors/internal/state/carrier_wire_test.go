package state

import (
	"reflect"
	"testing"

	"syncagent/internal/holdup"
	"syncagent/sync/mirror"
)

func TestRulingReachesAService(t *testing.T) {
	t.Parallel()
	values := func(path string) []mirror.Planned { return []mirror.Planned{{Path: path}} }
	sent := Ruling{
		Change: GateTurn{Turn: mirror.Turn{Held: true, Why: holdup.Reason{Kind: holdup.WaitLock}, Culprit: "/p/site"}, Released: values("/p/early")},
		Aside:  GateTurn{NeedsLock: true},
		Lifted: values("/p/lifted"),
		Retry:  true,
	}
	// A change of no value, such as an edited template, waits for nobody.
	withoutValues := Ruling{Change: GateTurn{Turn: mirror.Turn{Take: true}}, Lifted: sent.Lifted, Retry: true}
	for name, c := range map[string]struct {
		about Changes
		want  Ruling
	}{
		"values wait at both gates": {Changes{Waiting: values("/p/site"), Aside: values("/p/backend")}, sent},
		"no value waits":            {Changes{}, withoutValues},
	} {
		if got := RulingOf(sent.Message(c.about)); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: the service gets %+v, want %+v", name, got, c.want)
		}
	}
}
