package record

import (
	"bytes"
	"crypto/sha256"
)

// Sighting is what a write says about a host that came by an invitation. By is the key of the invitation, which admits the host,
// or the host itself, which lives.
type Sighting struct {
	By, Host PublicKey
	Name     string // by which the host calls itself; empty in an admission
	At       HLC
}

// MaxHeartbeatName is how many bytes of a name a heartbeat has room for.
const MaxHeartbeatName = len(ID{})

// Pulse is what a heartbeat says beyond the time. It stands in the counter of the heartbeat's clock reading, which earlier releases
// leave at zero and do not look at.
type Pulse uint16

// The pulses. Unknown ones count as Runs.
const (
	Renames Pulse = iota // of earlier releases: the host runs, and has this name from now on
	Runs                 // the name counts only if the host has none yet
	Stops                // the same, and the agent is about to end
)

// Heartbeat returns the sighting by which a host says that it lives, at a time in Unix milliseconds.
func Heartbeat(host PublicKey, name string, ms int64, p Pulse) Sighting {
	return Sighting{By: host, Host: host, Name: name, At: HLCFromMilli(ms) | HLC(p)}
}

// Pulse returns the pulse of a heartbeat.
func (s *Sighting) Pulse() Pulse { return Pulse(s.At - HLCFromMilli(s.At.Milli())) }

// NamesAlike reports whether two heartbeats say the same about the name of their host.
func (s *Sighting) NamesAlike(o *Sighting) bool {
	return s.Name == o.Name && (s.Pulse() == Renames) == (o.Pulse() == Renames)
}

// Sightings are slots like marks: agents that do not know them take the block, and see a path that they may not read. All of a
// host have one path key, and those of all hosts begin alike, so a store finds them in one range of its rows.
var (
	admissionTag  = Tag([]byte("invited host v1\n"))
	lifeTag       = Tag([]byte("host is alive 1\n"))
	sightingPlace = []byte("host")
)

// SightingRange is how the path keys of all sightings begin.
func SightingRange() []byte { return sightingPlace }

func placeOf(host PublicKey) (place Tag) {
	sum := sha256.Sum256(host[:])
	copy(place[copy(place[:], sightingPlace):], sum[:])
	return place
}

// Write returns the sighting as a write, which By has to sign: alone, or as the origin of its block.
func (s *Sighting) Write(network NetworkID) *Write {
	slot := Slot{Tags: []Tag{network.TagOf("/.sys"), admissionTag, placeOf(s.Host)}, Entry: ID(s.Host)}
	if s.By == s.Host {
		slot.Tags[1], slot.Entry = lifeTag, ID{}
		copy(slot.Entry[:], s.Name)
	}
	return &Write{Author: s.By, HLC: s.At, Slots: []Slot{slot}}
}

// IsSighting reports whether tags belong to a sighting, and to no path.
func IsSighting(tags []Tag) bool {
	return len(tags) == 3 && (tags[1] == admissionTag || tags[1] == lifeTag) && bytes.HasPrefix(tags[2][:], sightingPlace)
}

// OnlySightings reports whether a block says nothing about paths.
func (u *Bundle) OnlySightings() bool {
	for _, w := range u.Writes {
		if len(w.Slots) != 1 || !IsSighting(w.Slots[0].Tags) {
			return false
		}
	}
	return true
}

// SightingOf returns what a slot says about a host, if it says anything.
func SightingOf(network NetworkID, author PublicKey, at HLC, slot Slot) (s Sighting, ok bool) {
	if !IsSighting(slot.Tags) || slot.Tags[0] != network.TagOf("/.sys") {
		return s, false
	}
	s = Sighting{By: author, Host: PublicKey(slot.Entry), At: at}
	if slot.Tags[1] == lifeTag {
		s.Host, s.Name = author, string(bytes.TrimRight(slot.Entry[:], "\x00"))
	} else if author == s.Host {
		return s, false // nobody invites itself
	}
	return s, slot.Tags[2] == placeOf(s.Host)
}
