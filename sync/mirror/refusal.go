package mirror

import (
	"fmt"
	"strings"
	"time"
)

// commandOutput is what a command printed when it refused a change. It may contain secrets, so it is kept apart from the reason,
// and in memory only: reasons appear in logs, alarms and the journal, and are sent to other hosts.
type commandOutput struct {
	why, text string
	at        time.Time
}

// outputKept is how long an output is shown when the change is gone: a rollout takes it back before anybody can look.
const outputKept = time.Hour

// output returns what the command printed that refused a change, and why it did if that change is gone; empty if none was refused
// lately.
func (s *session) output() string {
	last := s.m.lastOutput
	for _, why := range s.failing {
		if why == last.why {
			return last.text
		}
	}
	if last.why == "" || time.Since(last.at) > outputKept {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("at %s a change was refused: %s\n%s", last.at.Format(time.TimeOnly), last.why, last.text))
}

// tail returns the end of a command's output as valid text for Status.
func tail(output []byte) string {
	const most = 1000
	return strings.TrimSpace(strings.ToValidUTF8(string(output[max(0, len(output)-most):]), "?"))
}
