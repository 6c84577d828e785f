//go:build linux && !client

package services

import (
	"reflect"
	"testing"
	"time"

	"syncagent/agent/services/unit"
	"syncagent/sync/spec"
	"syncagent/sync/wave"
)

func TestFileKeepsToTheWavesOfTheServicesThatItChanges(t *testing.T) {
	service := func(to string, flags map[string]string) Definition {
		m := &spec.Mirror{Prefix: "/app", Dir: to}
		_, err := unit.SetFlags(m, flags)
		must(t, err)
		return newDefinition("@web", "", m)
	}
	untouched := service("/a", map[string]string{"waves": `["1","+5"]`})
	slow := service("/b", map[string]string{"waves": `["1","+1"]`, "hold": "1m"})
	got := pacesBetween([]Definition{untouched, slow}, []Definition{untouched, service("/b", nil)})
	want := []wave.Pace{{Steps: wave.Steps{"1", "+1"}, Hold: time.Minute}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
