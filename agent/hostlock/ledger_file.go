package hostlock

import "time"

// This file reads and writes locks.json, by which a host keeps its restart locks across a crash. The file maps the prefix of each lock to
// the users whose application may be down. A lock without such users is listed too, so that the host still deletes its value from the
// store if the lock's mirror is removed while the agent is off.

// savedLocks is the content of the file.
type savedLocks map[string][]savedUser

// savedUser is a userRecord as the file stores it. The file has the flags Holds and Forced in place of the state.
type savedUser struct {
	Dir     string `json:"dir"`
	Journal string `json:"journal,omitempty"`
	Trial   bool   `json:"trial,omitempty"`
	Holds   bool   `json:"holds,omitempty"`
	Forced  bool   `json:"forced,omitempty"`
	Skips   bool   `json:"skips,omitempty"`
	Grant   string `json:"grant,omitempty"`
}

// saved returns what the file keeps of a user.
func (u *userRecord) saved() savedUser {
	return savedUser{Dir: u.dir, Journal: u.journal, Trial: u.trial, Holds: u.holds(), Forced: u.isForced(), Skips: u.skipsForAll, Grant: u.grant}
}

// restored returns the user after a restart of the agent. It counts as just seen, so that it has time to send its next request.
func (s savedUser) restored() *userRecord {
	u := &userRecord{dir: s.Dir, journal: s.Journal, trial: s.Trial, skipsForAll: s.Skips, grant: s.Grant, seen: time.Now()}
	u.purpose = &Purpose{Probes: true} // until its next request
	switch {
	case s.Holds:
		u.state = userHolds
	case s.Forced:
		u.state = userForced
	}
	return u
}

// load fills a new ledger from its file, which may be missing. After an error, the ledger has the part that could be read.
func (b *ledger) load() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	saved, err := b.file.Load()
	for prefix, users := range saved {
		l := b.lockAt(prefix)
		l.mirrored = true // until follow has seen the mirrors
		for _, u := range users {
			l.users = append(l.users, u.restored())
		}
		l.held = l.anyUser((*userRecord).holds)
	}
	b.unsaved = false
	return err
}

// save writes the file if it is out of date. After an error, the next call tries again. The caller has locked mu.
func (b *ledger) save() error {
	if !b.unsaved {
		return nil
	}
	saved := savedLocks{}
	for prefix, l := range b.byPrefix {
		saved[prefix] = []savedUser{}
		for _, u := range l.users {
			if u.mayBeDown() {
				saved[prefix] = append(saved[prefix], u.saved())
			}
		}
	}
	err := b.file.Save(saved)
	b.unsaved = err != nil
	return err
}
