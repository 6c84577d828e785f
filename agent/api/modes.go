package api

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/filemode"
)

// ModesHeader has Clock answer with path_modes, and not fail if a mode is unknown. Any value turns it on. It is no field because older
// agents would refuse that.
const ModesHeader = "Syncagent-Modes"

// KeysHeader goes with ModesHeader. It lists the paths of Clock whose new values have a private key, by their positions from 0 and with
// commas. Only for these does the agent read the old value, to set PathMode.keyless.
const KeysHeader = "Syncagent-Keys"

// KeyedPositions returns the KeysHeader for some of the paths.
func KeyedPositions(paths, keyed []string) string {
	positions := make([]string, len(keyed))
	for i, path := range keyed {
		positions[i] = strconv.Itoa(slices.Index(paths, path))
	}
	return strings.Join(positions, ",")
}

// KeyedPaths is the reverse of KeyedPositions. It skips what is no position.
func KeyedPaths(header string, paths []string) (keyed []string) {
	for text := range strings.SplitSeq(header, ",") {
		at, err := strconv.Atoi(strings.TrimSpace(text))
		if err == nil && at >= 0 && at < len(paths) && len(keyed) < len(paths) {
			keyed = append(keyed, paths[at])
		}
	}
	return keyed
}

// ModeUnknown returns the error for a put that names no mode, and could open a private value.
func ModeUnknown(path string) *Error {
	return Errorf(CodeModeUnknown, "%s: %w", path, filemode.ErrUnknown).WithHint("%s", CodeModeUnknown.Hint())
}

// WouldExpose returns the error for a put of something private to a public path. It has the code of every write that has to name a
// mode, which the commands and mirrors of all releases treat as a refusal.
func WouldExpose(cause error) *Error {
	return Errorf(CodeModeUnknown, "%w", cause).WithHint("to make the path private, name a mode, as in `syncagent put PATH @FILE --mode 0600`\n" +
		"if every user may read this value, put it with --mode default; in HTTP the mode is X-Syncagent-Mode")
}

// ModeRefused returns the error for a put that filemode.Decide has refused.
func ModeRefused(path string, refusal filemode.Refusal) *Error {
	if refusal == filemode.ModeUnknown {
		return ModeUnknown(path)
	}
	return WouldExpose(fmt.Errorf("%s: %w", path, refusal.Err()))
}

var modeStates = [...]apiv1.PathMode_State{
	filemode.Absent:   apiv1.PathMode_STATE_ABSENT,
	filemode.Present:  apiv1.PathMode_STATE_PRESENT,
	filemode.Unknown:  apiv1.PathMode_STATE_UNKNOWN,
	filemode.Unsynced: apiv1.PathMode_STATE_UNSYNCED,
}

// PathModeOf converts what is known of a path's mode to a message.
func PathModeOf(b filemode.Before) *apiv1.PathMode {
	return &apiv1.PathMode{State: modeStates[b.State], Mode: uint32(b.Mode), Ended: b.Ended, Keyless: b.Keyless, Recognised: &b.Recognised}
}

// BeforeOf is the reverse of PathModeOf. An invalid message says that the mode is unknown.
func BeforeOf(m *apiv1.PathMode) filemode.Before {
	for state, named := range modeStates {
		if named == m.GetState() && m.GetMode() <= 0o777 {
			return filemode.Before{
				State: filemode.State(state), Mode: uint16(m.GetMode()), Ended: m.GetEnded(), Keyless: m.GetKeyless(), Recognised: m.GetRecognised(),
			}
		}
	}
	return filemode.Before{State: filemode.Unknown}
}
