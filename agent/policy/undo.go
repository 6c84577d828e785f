package policy

import (
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/edition"
	"syncagent/internal/record"
)

// Undo is the change from one signed text to another, which is to be taken back.
type Undo struct {
	Before, After *acl.Signed
	// Deployed says that a repository has made the change. The new text then counts as one of its commits, so that a later commit may
	// set the same lines. Otherwise it is drift, as the change was.
	Deployed bool
}

// CheckNotLasting refuses a change that has revoked or retired a key, or handed the network over.
func (u Undo) CheckNotLasting() error {
	lasting := func(f *acl.File) *acl.File {
		return &acl.File{Revoked: f.Revoked, Retired: f.Retired, Format: f.Format}
	}
	changes := acl.Changes(lasting(u.Before.File), lasting(u.After.File))
	switch {
	case len(changes) > 0:
		return api.Errorf(api.CodePrecondition, "%s has revoked, retired or invited a key, or raised the format, and undo never takes that back: %s", NameOf(u.After), changes[0]).
			WithHint("`syncagent acl revert %d` returns to the earlier rules, and keeps such lines\n"+
				"`syncagent acl revoke --help` says how a host comes back with a new key", u.Before.Serial)
	case len(acl.Handovers(u.Before.Text)) != len(acl.Handovers(u.After.Text)):
		return api.Errorf(api.CodePrecondition, "%s has replaced the admin keys, and undo never takes that back", NameOf(u.After)).
			WithHint("`syncagent acl handover` hands the network to other keys")
	}
	return nil
}

// Undoing returns the policy in force without a change, as a file.
func (b *Base) Undoing(u Undo) (File, error) {
	text := u.Before.Text
	if b.now.Hash != u.After.Hash {
		var err error
		text, err = acl.TakeBack(b.now.Text, u.Before.File, u.After.File)
		if err != nil {
			return File{}, err
		}
	}
	now := editionText(b.now.Signed)
	now.Body = forGit(b.network, text)
	text = edition.Mark{Text: now, Edition: edition.Of(b.now.Text)}.After(now.Body)
	if !u.Deployed {
		text = acl.SetHeader(text, b.network, b.now.Serial) // a copy of the text in force
	}
	return File{Name: "the policy without that change", Text: text, Overwrite: true, Deployed: u.Deployed}, nil
}

// Revives reports whether void versions would count again.
func (l Losses) Revives() bool { return l.Revived.Count+l.Displaced.Count > 0 }

// VoidsOnly reports whether some versions become void, all of them of these writes, and nothing else is lost.
func (l Losses) VoidsOnly(writes []record.ID) bool {
	void := slices.Concat(l.Values.versions, l.Undeleted.versions)
	isOther := func(v record.Version) bool { return !slices.Contains(writes, v.Write) }
	stranded := l.Unread.GetValues()+l.Undelivered.GetValues() > 0
	return len(void) > 0 && len(void) == l.Values.Count+l.Undeleted.Count && !slices.ContainsFunc(void, isOther) && !stranded && len(l.Returning) == 0
}
