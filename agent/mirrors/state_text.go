package mirrors

import (
	"strings"

	"syncagent/internal/text/printable"
)

// oneLine returns the start of a text as one line of printable characters.
func oneLine(text string) string { return lineOf(text, maxWaveText) }

// lineOf is oneLine with another limit in bytes.
func lineOf(text string, limit int) string {
	text = strings.Join(strings.Fields(text), " ")
	return printable.Only(strings.ToValidUTF8(text[:min(len(text), limit)], ""))
}

// maxWaveText is the most bytes of a reason, or of a command's output, that pass between hosts.
const maxWaveText = 300

func endOfOutput(text string) string { return oneLine(text[max(0, len(text)-maxWaveText):]) }

// staysEmpty ends the error of running.
const staysEmpty = "; the directory stays empty until that is repaired or confirmed"
