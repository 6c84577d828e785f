package mirrors

import (
	"cmp"
	"maps"
	"os"
	"strings"
	"sync"

	apiv1 "syncagent/agent/api/v1"
)

// A service is known by its journal. The name of its directory would not do: each of several containers may have its own directory with
// that name, and one that runs must not hide one that has died. A service that has lost its journal is still the same if it has the same
// directory on the same volume.

// identity says which mirror a process is.
type identity struct {
	Dir     string `json:"dir,omitempty"`
	Name    string `json:"name,omitempty"`    // that its user chose
	Journal string `json:"journal,omitempty"` // empty: it has not opened one yet, or is of an earlier release
	Volume  string `json:"volume,omitempty"`  // see mirror.Identity
	Boot    string `json:"boot,omitempty"`
	earlier bool   // its release names no journal
}

func identityOf(r *apiv1.ReportMirrorRequest) identity {
	m, s := r.GetMirror(), r.GetState()
	return identity{Dir: m.GetDir(), Name: m.GetName(), Journal: s.GetJournal(), Volume: s.GetVolume(), Boot: s.GetBoot(), earlier: r.GetRevision() == 0}
}

// bootID names the present boot of this host; empty: not known.
var bootID = sync.OnceValue(func() string {
	text, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, reboots are not told apart
	return strings.TrimSpace(string(text))
})

// continues reports whether a process that runs is the same mirror as one that has ended.
func (now identity) continues(old identity) bool {
	switch {
	case now.Dir != old.Dir:
		return false
	case now.earlier, old.Journal == "": // the directory is all that is known
		return true
	case now.Name != "" && now.Name == old.Name:
		return true
	}
	sameVolume := now.Volume != "" && now.Volume == old.Volume && now.Boot == old.Boot
	return now.Journal == old.Journal || sameVolume
}

// memoryName returns the name of the service's gate in the memory of the waves.
func (s *serviceInfo) memoryName() string { return cmp.Or(s.Memory, s.Dir) }

// identify gives a process its identity, and forgets the services that it continues. The caller holds mu.
func (s *services) identify(one *service, now identity) {
	one.identity = now
	var continued, rebooted *service
	hasTwin := false
	for _, old := range s.list {
		switch {
		case old == one, old.Dir != now.Dir:
		case now.continues(old.identity):
			continued = old
		case !old.gone.IsZero() && now.Journal != "" && old.Boot != now.Boot: // a reboot empties volumes in memory, and renames others
			rebooted = old
		default:
			hasTwin = true
		}
	}
	before := cmp.Or(continued, rebooted)
	switch {
	case before != nil:
		one.Memory = before.Memory
	case hasTwin && now.Journal != "":
		one.Memory = now.Dir + " " + now.Journal
	}
	maps.DeleteFunc(s.list, func(_ string, old *service) bool {
		return old != one && !old.gone.IsZero() && (old == before || now.continues(old.identity))
	})
}
