package hostlock

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"syncagent/internal/atomicfile"
)

// This file reads and writes locks.json, by which a host keeps its restart locks across a crash. The file maps the prefix of each lock to
// the users whose application may be down. A lock without such users is listed too, so that the host still deletes its value from the
// store if the lock's mirror is removed while the agent is off.

// load fills a new ledger from its file, which may be missing. After an error, the ledger has the part that could be read.
func (b *ledger) load() error {
	text, err := os.ReadFile(b.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var saved map[string][]userRecord
	err = json.Unmarshal(text, &saved)
	b.mu.Lock()
	defer b.mu.Unlock()
	for prefix, users := range saved {
		l := b.lockAt(prefix)
		l.mirrored = true // until follow has seen the mirrors
		for _, u := range users {
			u.seen = time.Now()
			l.users = append(l.users, &u)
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
	saved := map[string][]userRecord{}
	for prefix, l := range b.byPrefix {
		saved[prefix] = []userRecord{}
		for _, u := range l.users {
			if u.mayBeDown() {
				saved[prefix] = append(saved[prefix], *u)
			}
		}
	}
	text, err := json.Marshal(saved)
	if err == nil {
		err = atomicfile.Write(b.file, text, 0o600)
	}
	b.unsaved = err != nil
	return err
}
