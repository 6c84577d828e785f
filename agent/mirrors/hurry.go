package mirrors

import "syncagent/internal/record"

// hurry reports that somebody waits for the commands after a version of a path.
func (one *Mirror) hurry(path string, v record.Version) {
	switch {
	case one.triggers == nil:
	case one.template != nil: // its triggers know the text, which may not be rendered yet: the question comes again
		if used, text, uses := one.template.Uses(path); uses && (used.IsZero() || used.Compare(v) >= 0) {
			one.triggers.Hurry(text.WriteString())
		}
	case one.Takes(path):
		one.triggers.Hurry(v.WriteString())
	}
}
