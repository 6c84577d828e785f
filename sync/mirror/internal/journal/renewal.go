package journal

import (
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
)

// Renew moves the expiry of a file that has a version, in memory.
func (j *Journal) Renew(path string, v record.Version, expires time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	b, based := j.state.base[path]
	if !based || b.Version != v || b.Expires.UnixMilli() == expires.UnixMilli() {
		return
	}
	b.Expires = expires
	j.state.base[path] = b
	if j.renewed == nil {
		j.renewed = layout.Set{}
	}
	j.renewed[path] = true
}

// SaveRenewals records the expiries that Renew has moved.
func (j *Journal) SaveRenewals() error {
	var n Record
	j.mu.Lock()
	for path := range j.renewed {
		b, based := j.state.base[path]
		if based {
			n.Base = append(n.Base, NewFile(path, "", b))
		}
		if b.Held {
			n.Held = append(n.Held, path)
		}
	}
	j.renewed = nil
	j.mu.Unlock()
	if len(n.Base) == 0 {
		return nil
	}
	return j.Append(n)
}
