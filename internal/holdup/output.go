package holdup

import "strings"

// CutOutput splits a stored text that ends in "web1 stopped it: CAUSE (step 1 of 3, /web/a): OUTPUT". Releases up to 0.8.0 added the
// output of the command that had failed, which may be secret. So if a path contains "): ", its rest counts as output.
func CutOutput(text string) (reason, output string) {
	step := strings.Index(text, " (step ")
	if step < 0 {
		return text, ""
	}
	detail, output, found := strings.Cut(text[step:], "): ")
	if !found {
		return text, ""
	}
	return text[:step] + detail + ")", output
}
