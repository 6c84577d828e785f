package api

import (
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/filemode"
)

// ModesHeader has Clock answer with path_modes, and not fail if a mode is unknown. Any value turns it on. It is no field because older
// agents would refuse that.
const ModesHeader = "Syncagent-Modes"

// ModeUnknown returns the error for a put that names no mode, and could open a private value.
func ModeUnknown(path string) *Error {
	return Errorf(CodeModeUnknown, "%s: %w", path, filemode.ErrUnknown).WithHint("%s", CodeModeUnknown.Hint())
}

var modeStates = [...]apiv1.PathMode_State{
	filemode.Absent:   apiv1.PathMode_STATE_ABSENT,
	filemode.Present:  apiv1.PathMode_STATE_PRESENT,
	filemode.Unknown:  apiv1.PathMode_STATE_UNKNOWN,
	filemode.Unsynced: apiv1.PathMode_STATE_UNSYNCED,
}

// PathModeOf converts what is known of a path's mode to a message.
func PathModeOf(b filemode.Before) *apiv1.PathMode {
	return &apiv1.PathMode{State: modeStates[b.State], Mode: uint32(b.Mode)}
}

// BeforeOf is the reverse of PathModeOf. An invalid message says that the mode is unknown.
func BeforeOf(m *apiv1.PathMode) filemode.Before {
	for state, named := range modeStates {
		if named == m.GetState() && m.GetMode() <= 0o777 {
			return filemode.Before{State: filemode.State(state), Mode: uint16(m.GetMode())}
		}
	}
	return filemode.Before{State: filemode.Unknown}
}
