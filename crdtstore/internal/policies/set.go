// Package policies chooses the policy in force among the signed texts that an agent has. It follows handovers, merges signatures,
// says which texts are kept, and words the alarms about forks. It knows no disk and no clock: the apply loop stores what it decides.
//
// Handovers have no rows of their own, because they are in the stored texts. A text with a rival handover is never stored, so the
// next start arrives at the same admin keys.
package policies

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/internal/record"
)

// ErrUnreadable means that a stored text is no signed policy.
var ErrUnreadable = errors.New("stored policy")

// Set is the texts that an agent keeps, and the admin keys that they lead to. It never changes, so all goroutines may share it.
type Set struct {
	network record.NetworkID
	floor   *acl.Signed // no older text comes into force; may be nil
	admins  acl.Admins
	texts   []*acl.Signed // of present admins, the highest first
	void    []*acl.Signed // of keys that are no longer trusted
}

// ID names a stored text.
type ID struct {
	Serial uint64
	Hash   [32]byte
}

// Stored calls each for all stored texts, the highest first, and stops at an error. A text is valid only during its call.
type Stored func(each func(text []byte) error) error

// Load returns the set of the stored texts, and those that need not be kept.
func Load(network record.NetworkID, pins acl.Admins, floor *acl.Signed, stored Stored) (_ Set, surplus []ID, _ error) {
	var chains [][]acl.Handover
	err := stored(func(text []byte) error {
		chains = append(chains, acl.Handovers(text))
		return nil
	})
	if err != nil {
		return Set{}, nil, err
	}
	slices.Reverse(chains) // of two rivals, the earlier one stays
	return Set{network: network, floor: floor}.trusting(pins.FollowAll(chains), stored)
}

// trusting sorts the stored texts by whether these admins have signed them. Earlier releases stored thousands, so they are looked at
// one by one, and are never in memory together.
func (s Set) trusting(admins acl.Admins, stored Stored) (_ Set, surplus []ID, _ error) {
	s.admins, s.texts, s.void = admins, nil, nil
	trusted, others := s.keeper(), acl.Keeper{Network: s.network}
	err := stored(func(text []byte) error {
		p, err := acl.ParseSigned(bytes.Clone(text))
		if err != nil {
			return fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		counts := admins.Signed(p)
		switch {
		case counts && trusted.Keeps(p):
			s.texts = append(s.texts, p)
		case !counts && others.Keeps(p):
			s.void = append(s.void, p)
		default:
			surplus = append(surplus, ID{p.Serial, p.Hash})
		}
		return nil
	})
	return s, surplus, err
}

func (s Set) keeper() acl.Keeper {
	return acl.Keeper{Network: s.network, Admins: s.admins.Keys(), Proves: s.admins.Proves}
}

// Admins returns the keys whose texts count.
func (s Set) Admins() acl.Admins { return s.admins }

// Texts returns the texts that count, the highest first. They must not be changed. Those below the one in force count for their
// revoke lines.
func (s Set) Texts() []*acl.Signed { return s.texts }

// InForce returns the highest text, or nil if there is none or it is older than the floor.
func (s Set) InForce() *acl.Signed {
	if len(s.texts) == 0 {
		return nil
	}
	highest := s.texts[0]
	if s.floor != nil && acl.Descending(s.floor, highest) < 0 {
		return nil
	}
	return highest
}

// Fingerprint returns a hash of the texts, and of the hosts that came by invitations, if the policy made of them has any.
func (s Set) Fingerprint(judged *acl.Policy) [32]byte {
	var hashes [][]byte
	for _, p := range s.texts {
		hashes = append(hashes, p.Hash[:])
	}
	slices.SortFunc(hashes, bytes.Compare)
	if judge := judged.Judge(); judge != judged.Hash() {
		hashes = append(hashes, judge[:])
	}
	return sha256.Sum256(bytes.Join(hashes, nil))
}
