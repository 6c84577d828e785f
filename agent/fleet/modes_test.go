package fleet

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

func TestAnswerAboutAModeIsChecked(t *testing.T) {
	older, latest := record.Version{HLC: 1}, record.Version{HLC: 2}
	const present, refused = apiv1.PathMode_STATE_PRESENT, 0xffff
	for _, c := range []struct {
		name     string
		state    apiv1.PathMode_State
		mode     uint32
		version  string
		mayWrite bool
		want     uint16
	}{
		{"a private value", present, 0o600, latest.String(), false, 0o600},
		{"a deleted value", apiv1.PathMode_STATE_ABSENT, 0o640, latest.String(), false, 0o640},
		{"a host that lags", present, 0, older.String(), true, refused},
		{"no version", present, 0, "", true, refused},
		{"a host that does not know", apiv1.PathMode_STATE_UNKNOWN, 0, latest.String(), true, refused},
		{"a new host", apiv1.PathMode_STATE_UNSYNCED, 0, latest.String(), true, refused},
		{"no state", apiv1.PathMode_STATE_UNSPECIFIED, 0, latest.String(), true, refused},
		{"setuid", present, 0o4755, latest.String(), true, refused},
		{"writable, says a writer", present, 0o666, latest.String(), true, 0o666},
		{"writable, says a reader", present, 0o666, latest.String(), false, 0o644},
	} {
		before, valid := checkedMode(&apiv1.PathMode{State: c.state, Mode: c.mode, Version: c.version}, latest, c.mayWrite)
		if valid != (c.want != refused) || (valid && before.Mode != c.want) {
			t.Errorf("%s: %04o, %t", c.name, before.Mode, valid)
		}
	}
}
