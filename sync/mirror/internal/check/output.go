package check

import (
	"fmt"
	"strings"
	"time"
)

const (
	maxOutput = 1000 // bytes that are kept, from the end
	// outputKept is how long an output is shown when the change is gone: a rollout takes it back before anybody can look.
	outputKept = time.Hour
)

// Output is what a command printed when it refused a change. It may contain secrets, so it is kept apart from the reason, and in
// memory only: reasons appear in logs, alarms and the journal, and are sent to other hosts. The zero value is none.
type Output struct {
	why, text string
	at        time.Time
}

// NewOutput keeps the end of what a command printed, as valid text, with the reason of its refusal.
func NewOutput(why string, printed []byte) Output {
	text := strings.ToValidUTF8(string(printed[max(0, len(printed)-maxOutput):]), "?")
	return Output{why, strings.TrimSpace(text), time.Now()}
}

// Show returns the output, and the reason too if no path fails for it any more; empty if nothing was refused lately.
func (o Output) Show(failing map[string]string) string {
	for _, why := range failing {
		if why == o.why {
			return o.text
		}
	}
	if o.why == "" || time.Since(o.at) > outputKept {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("at %s a change was refused: %s\n%s", o.at.Format(time.TimeOnly), o.why, o.text))
}
