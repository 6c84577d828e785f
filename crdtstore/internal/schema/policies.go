package schema

import (
	"errors"
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/policies"
)

// StoredPolicies reads the rows of the policy texts.
func StoredPolicies(v disk.View) policies.Stored {
	return func(each func([]byte) error) error {
		err := v.Scan([]byte{'p'}, nil, true, func(_, text []byte) (bool, error) { return true, each(text) })
		if errors.Is(err, policies.ErrUnreadable) {
			return fmt.Errorf("%w: %w", disk.ErrCorrupt, err)
		}
		return err
	}
}
