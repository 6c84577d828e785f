package deployrecord

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"slices"

	"syncagent/internal/record"
)

// MaxUndoneItems limits the items of one Undone.
const MaxUndoneItems = 4000

// Undone is a deploy that undo has taken back, and whose content apply must not bring back. It has no digest of any value, because
// those who read records could guess a secret by it. The content is in the history, under one of Writes.
type Undone struct {
	ID     string   `json:"id"`
	Commit string   `json:"commit,omitempty"`
	Writes []string `json:"writes,omitempty"`
	Items  []string `json:"items,omitempty"` // see Item
	More   bool     `json:"more,omitzero"`   // it has changed more values than Items names
}

// Item returns the digest of one thing that a deploy has done, such as "put /conf/a", or a line of the policy.
func Item(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// Undone is the path of the list of Undone. The next run of apply that passes deletes it.
func (n Name) Undone() string { return n.Prefix() + "/undone" }

// EncodeUndone returns the value of a list, which has the oldest first. It drops the oldest ones that do not fit into a small value.
func EncodeUndone(list []Undone) ([]byte, error) {
	for ; ; list = list[1:] {
		value, err := json.Marshal(list)
		if err != nil || len(value) < record.MaxInlineValue || len(list) == 1 {
			return append(value, '\n'), err
		}
	}
}

// DecodeUndone reads such a value. Its errors quote nothing from it.
func DecodeUndone(value []byte) (list []Undone, _ error) {
	isInvalid := func(u Undone) bool { return notHex(u.ID) || notHex(u.Commit) }
	if json.Unmarshal(value, &list) != nil || slices.ContainsFunc(list, isInvalid) {
		return nil, errors.New("it is not a list of undone deploys")
	}
	return list, nil
}
