package alarmcode

// CauseOf is the inverse of Hint, for the alarms of 0.10.0, which have a hint but no cause. That release does the same with the hints of
// this one, so those in ByCause may not be reworded yet. The result is empty for general advice.
func CauseOf(hint string) string {
	for _, k := range kinds {
		for cause, advice := range k.ByCause {
			if advice == hint {
				return cause
			}
		}
	}
	return ""
}
