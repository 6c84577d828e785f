package state

import (
	"errors"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/conflict"
	"syncagent/internal/record"
)

// maxConflictText bounds the names that a mirror adds to a conflict, in bytes.
const maxConflictText = 8 << 10

// ConflictMessages returns conflicts as a part of a message.
func ConflictMessages(list []conflict.Conflict) (messages []*apiv1.Conflict) {
	for _, c := range list {
		messages = append(messages, &apiv1.Conflict{
			Path: c.Path, Other: c.Other.String(), OwnLost: c.OwnLost, Kind: uint32(c.Kind), Host: c.Host, Elsewhere: c.Elsewhere, Copy: c.Copy, Kept: c.Kept,
		})
	}
	return messages
}

// ConflictsOf is the reverse of ConflictMessages.
func ConflictsOf(messages []*apiv1.Conflict) (list []conflict.Conflict, err error) {
	if len(messages) > conflict.MaxBatch {
		return nil, errors.New("too many in one list")
	}
	for _, m := range messages {
		other, _, badVersion := record.ParseVersion(m.GetOther())
		if err := errors.Join(badVersion, record.CheckPath(m.GetPath())); err != nil {
			return nil, err
		}
		c := conflict.Conflict{
			Path: m.GetPath(), Other: other, OwnLost: m.GetOwnLost(),
			Kind: conflict.Kind(m.GetKind()), Host: m.GetHost(), Elsewhere: m.GetElsewhere(), Copy: m.GetCopy(), Kept: m.GetKept(),
		}
		if c.Kind > conflict.RemovalToEdit || len(c.Host)+len(c.Copy)+len(c.Kept) > maxConflictText {
			return nil, errors.New("one has an unknown kind, or names that are too long")
		}
		list = append(list, c)
	}
	return list, nil
}
