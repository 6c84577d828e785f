package step

import (
	"crypto/subtle"
	"encoding/hex"
	"strings"

	"syncagent/sync/mirror/internal/journal"
)

// A refusal names its state together with the commands, so it ends when they change. That is right if an operator has changed them, but
// not if a trial of settings is undone. This file passes a refusal to the mirror that follows such an undo.

// handedOver precedes Refusal.Commands of a refusal that another mirror has made, until adoptRefusal has replaced these commands.
const handedOver = "of "

// Handover returns a refusal as the next mirror is to find it, given what Lookout has recorded. It is zero if its cause may lie outside
// the files.
func Handover(r journal.Refusal, oldFiles map[string]OldFiles) journal.Refusal {
	old := oldFiles[nameOf(r)]
	switch {
	case old == OldFilesUnknown:
		r.Retry = true
		return r
	case r.Why == "", r.Retry && old != OldFilesPassed:
		return journal.Refusal{}
	}
	r.Retry = false
	if r.Commands != "" && !strings.HasPrefix(r.Commands, handedOver) {
		r.Commands = handedOver + r.Commands
	}
	return r
}

// TakeOver adds to the records of a Lookout what the retry of a result of Handover depends on.
func TakeOver(r journal.Refusal, oldFiles map[string]OldFiles) {
	if r.Retry {
		oldFiles[nameOf(r)] = OldFilesUnknown
	}
}

// adoptRefusal has a refusal that was handed over name its state with the commands of this mirror; see digestState.
func (s *Stepper) adoptRefusal() error {
	r := s.o.Journal.Summary().Refused
	theirs, isForeign := strings.CutPrefix(r.Commands, handedOver)
	if !isForeign {
		return nil
	}
	r.Commands = s.digestCommands()
	state := parseDigest(r.State)
	for _, commands := range []digest{parseDigest(theirs), parseDigest(r.Commands)} {
		subtle.XORBytes(state[:], state[:], commands[:])
	}
	r.State = hex.EncodeToString(state[:])
	return s.o.Journal.Refuse(r, journal.Record{})
}

// parseDigest returns a digest that names no state if the text is damaged.
func parseDigest(text string) (d digest) {
	raw, _ := hex.DecodeString(text)
	copy(d[:], raw)
	return d
}
