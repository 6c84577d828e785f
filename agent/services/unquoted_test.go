package services

import "testing"

func TestUnquotedCommandKeepsItsTab(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a, on_change: true\tnow")))
	h.wantUnits("a")
	wantText(t, h.settingsOfA(), `true\tnow`)
	wantText(t, h.report().NotRun, "")
}
