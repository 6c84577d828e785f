package mirrorset

import (
	"cmp"
	"maps"
	"path/filepath"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/pause"
)

// A service is known by its journal. The name of its directory would not do: each of several containers may have its own directory with
// that name, and one that runs must not hide one that has died. A service that has lost its journal is still the same if it has the same
// directory on the same volume. An image or a snapshot can give several containers copies of one journal, so a process takes the place of
// one other at most, and never of one that it has run beside.

// identity says which mirror a process is.
type identity struct {
	Dir     string `json:"dir,omitempty"`
	Name    string `json:"name,omitempty"`    // that its user chose
	Journal string `json:"journal,omitempty"` // empty: it has not opened one yet, or its report is bare
	Volume  string `json:"volume,omitempty"`  // see mirror.Identity
	Boot    string `json:"boot,omitempty"`
	bare    bool   // the report has no revision: a command or syncagent-services has sent it for a service that has ended
}

func identityOf(r *apiv1.ReportMirrorRequest) identity {
	m, s := r.GetMirror(), r.GetState()
	return identity{Dir: m.GetDir(), Name: m.GetName(), Journal: s.GetJournal(), Volume: s.GetVolume(), Boot: s.GetBoot(), bare: r.GetRevision() == 0}
}

// kinship says how sure it is that a process is the same mirror as an earlier one.
type kinship uint8

const (
	unrelated   kinship = iota // their directories have different names
	twins                      // only these names are the same
	rebooted                   // and a reboot lies between them, which empties volumes in memory, and renames others
	sameJournal                // or a copy of it, on another volume
	sameMirror
)

// kinshipWith compares a process that runs with an earlier one.
func (now identity) kinshipWith(old identity) kinship {
	onlyDirKnown := now.bare || old.Journal == ""
	sameName := now.Name != "" && now.Name == old.Name
	sameVolume := now.Volume != "" && now.Volume == old.Volume && now.Boot == old.Boot
	fileAndDir := filepath.Dir(now.Dir) == old.Dir || filepath.Dir(old.Dir) == now.Dir
	switch {
	case fileAndDir && now.Journal != "" && now.Journal == old.Journal: // see mirror.Single
		return sameMirror
	case now.Dir != old.Dir:
		return unrelated
	case onlyDirKnown, sameName, sameVolume:
		return sameMirror
	case now.Journal == old.Journal:
		return sameJournal
	case now.Journal != "" && now.Boot != old.Boot:
		return rebooted
	}
	return twins
}

// replaces reports whether a process has taken the place of one whose end the agent notices only now.
func (one *service) replaces(old *service) bool {
	kin := one.kinshipWith(old.identity)
	return kin == sameMirror || kin == sameJournal && !one.identified.Before(old.seen)
}

// memoryName returns the name of the service's gate in the memory of the waves.
func (s *serviceInfo) memoryName() string { return cmp.Or(s.Memory, s.Dir) }

// identify gives a process its identity, and forgets the services that it continues. The caller holds mu.
func (s *services) identify(one *service, now identity) {
	one.identity, one.identified = now, time.Now()
	var closest *service
	kin := unrelated
	for _, old := range s.list {
		its := now.kinshipWith(old.identity)
		closer := its > kin || its == kin && !old.gone.IsZero()
		if old != one && its != unrelated && closer {
			closest, kin = old, its
		}
		if old.rests && its != unrelated { // only a report shows that the two run side by side
			pause.Wake(old.wake)
		}
	}
	switch {
	case kin > twins:
		one.Memory = closest.Memory
	case kin == twins && now.Journal != "":
		one.Memory = now.Dir + " " + now.Journal
	}
	maps.DeleteFunc(s.list, func(_ string, old *service) bool {
		continued := old == closest && kin > twins || now.kinshipWith(old.identity) == sameMirror
		return old != one && !old.gone.IsZero() && continued
	})
}
