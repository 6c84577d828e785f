package spec

// Difference is a setting in which two entries differ.
type Difference struct {
	Key      string
	Old, New string // as Setting.Text has them; empty: the setting is left out
	Command  bool   // the texts are commands, which may hold a secret
	Quiet    bool   // the new value makes no command run
}

// Diff returns the settings in which two entries of one kind differ, in the order of their fields. A command is the same as a list and as
// the line that the shell splits into that list.
func Diff(old, next Entry) (all []Difference) {
	before := Settings(old)
	for i, s := range Settings(next) {
		was, is := before[i].Text(), s.Text()
		if was != is {
			all = append(all, Difference{Key: s.Key, Old: was, New: is, Command: s.IsCommand(), Quiet: s.Tag.Get("quiet") == "true"})
		}
	}
	return all
}
