package aged

import (
	"fmt"
	"time"

	"syncagent/internal/record"
)

// history is how long hosts keep a replaced entry by default.
const history = 7 * 24 * time.Hour

// DeploysPacked is Packed for deploys of 40 files.
const DeploysPacked = 12

// Site is a tree whose files get new names with each deploy.
type Site struct {
	Prefix  string
	Deploys int
	Files   int // of one deploy
	Every   time.Duration
}

func (s Site) file(deploy, number int) string {
	return fmt.Sprintf("%s/chunk-%d.%08x.js", s.Prefix, number, deploy)
}

func (s Site) timeOf(deploy int, last time.Time) time.Time {
	return last.Add(-time.Duration(s.Deploys-1-deploy) * s.Every)
}

// Deploys returns the writes of import --delete, as their host has them at the time of the last one. Each puts its files and
// index.html, and deletes the files of the one before. The first also puts a file that stays, so a compaction keeps them all.
// The entries that have left the history are missing.
func (h *Host) Deploys(s Site, last time.Time) (writes []Write) {
	for deploy := range s.Deploys {
		w := h.newWrite(s.timeOf(deploy, last))
		held := last.Sub(s.timeOf(deploy+1, last)) < history
		for i := range s.Files {
			h.add(&w, putOf(s.file(deploy, i), "script"), held)
		}
		h.add(&w, putOf(s.Prefix+"/index.html", fmt.Sprint(deploy)), held)
		if deploy == 0 {
			h.add(&w, putOf(s.Prefix+"/robots.txt", "stays"), true)
		}
		for i := 0; deploy > 0 && i < s.Files; i++ {
			h.add(&w, &record.Entry{Kind: record.KindDelete, Path: s.file(deploy-1, i)}, true)
		}
		writes = append(writes, w)
	}
	return writes
}

// Additions is Deploys for a site that only grows. It has a value for each file that Deploys deletes.
func (h *Host) Additions(s Site, last time.Time) (writes []Write) {
	for deploy := range s.Deploys {
		w := h.newWrite(s.timeOf(deploy, last))
		for i := range s.Files {
			h.add(&w, putOf(s.file(deploy, i), "script"), true)
		}
		writes = append(writes, w)
	}
	return writes
}
