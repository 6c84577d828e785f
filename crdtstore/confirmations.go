package crdtstore

import (
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// Confirmed returns the versions of a path that have a record.Confirmation.
func (n *Snapshot) Confirmed(path string) (versions []record.Version, err error) {
	err = n.view.Scan(schema.ShownKey(record.Confirmations(path)), nil, false, func(k, _ []byte) (bool, error) {
		if _, v, ok := record.CutConfirmation(string(k[1:])); ok {
			versions = append(versions, v)
		}
		return true, nil
	})
	return versions, err
}
