//go:build linux && !client

package services

import (
	"context"
	"crypto/sha256"
	"errors"
	"path/filepath"
)

// The mirror does not take back a file that an operator has confirmed, and repeats Make until that succeeds. So the trial of such a file
// must not end with the refusal of a service, and must not be repeated: each one reloads the applications. The file is verified as always.

// confirmed goes from the follower to Make in confirmedFile.
type confirmed struct {
	Copies  map[string][sha256.Size]byte `json:"copies,omitempty"`  // the sum of each group's copy
	Failure string                       `json:"failure,omitempty"` // why even its forced trial has failed
}

func noteConfirmed(sums map[string][sha256.Size]byte) error {
	return writeState(confirmedFile, confirmed{Copies: sums})
}

// confirmedInPlace returns the last confirmation, and whether the mirror has those copies now. The copy of a group that the host has left
// does not count: it stays as it is, whatever is published.
func (h *host) confirmedInPlace() (c confirmed, inPlace bool) {
	c, _ = readState[confirmed](confirmedFile) // after an error nothing is forced
	for _, group := range h.groups {
		sum, named := c.Copies[group]
		if !named {
			continue
		}
		s, err := readCopy(filepath.Join(publishedDir(), group))
		if err != nil || sha256.Sum256(s.Encode()) != sum {
			return c, false
		}
		inPlace = true
	}
	return c, inPlace
}

// force gives a confirmed file its one trial. If that fails, the host keeps its services, and follow reports why.
func (h *host) force(ctx context.Context, c confirmed) error {
	if c.Failure != "" {
		return h.follow(ctx, true)
	}
	h.forced = true
	err := h.takePublished(ctx)
	h.forced = false
	if err == nil {
		h.Refusal = ""
		return writeState(confirmedFile, confirmed{})
	}
	if isWait(err) || ctx.Err() != nil || h.isNew() {
		return err
	}
	c.Failure = brief(err)
	return errors.Join(writeState(confirmedFile, c), h.follow(ctx, true))
}
