package mirror

import (
	"fmt"

	"syncagent/sync/mirror/internal/journal"
)

// Without a private view, releases up to 0.7.0 ran the check on the old files, let the change go live, and recorded that as
// journal.Blind. Such files count as untested until the check passes with a change, or has other settings.

// endUnchecked drops that record after the check has passed.
func (c *checker) endUnchecked() error {
	if c.j.Summary().Blind == (journal.Blind{}) {
		return nil
	}
	err := c.j.Append(journal.Record{Blind: &journal.Blind{}})
	c.board.showBlind(c.o, c.j)
	return err
}

// forgetBlind drops what a check with other settings could not see.
func (m *Mirror) forgetBlind(j *journal.Journal) error {
	if b := j.Summary().Blind; b == (journal.Blind{}) || b.Check == m.o.digestCheck() {
		return nil
	}
	return j.Append(journal.Record{Blind: &journal.Blind{}})
}

// showBlind sets Status.Unchecked.
func (b *board) showBlind(o *Options, j *journal.Journal) {
	why := ""
	if blind := j.Summary().Blind; blind.Check == o.digestCheck() {
		why = fmt.Sprintf("an earlier release could not show the files in %s to the check: %s. Run the check by hand; "+
			"the next change that passes it ends this", o.Dir, blind.Why)
	}
	b.set(func(s *Status) { s.Unchecked = why })
}
