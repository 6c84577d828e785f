package services

import "testing"

func TestStoredFileThatOlderHostsMisreadRunsWithAnAlarm(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a, on_change: true\tnow")))
	h.wantUnits("a")
	wantText(t, h.report().NotRun, "line 4: hosts of 0.9.0 misread")

	must(t, h.take(signed(2, "a, on_change: 'true\tnow'")))
	wantText(t, h.report().NotRun, "")
}
