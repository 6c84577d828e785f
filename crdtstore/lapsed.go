package crdtstore

import (
	"errors"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// A version has lapsed if it is void only because its author has lost the right. No read shows it. But nobody has called it stolen, so
// a file that has it may wait for a later version like any other file.

// voidness says whether the policy allows a version, and why not.
type voidness uint8

const (
	notVoid           voidness = iota // or not known here
	distrusted                        // see acl.Policy.Trusts
	lapsed                            // and no later version counts
	lapsedAndReplaced                 // by a version that counts, whose entry need not be here
)

func (v voidness) forcesOut() bool { return v == distrusted || v == lapsed }

func (n *Snapshot) voidnessOf(k record.Tag, v record.Version) (voidness, error) {
	if n.policy == nil {
		return notVoid, nil
	}
	s, err := schema.ReadSlot(n.view, k, v)
	if err != nil || s == nil || n.policy.Allowed(s.Author, s.Tags, v) {
		return notVoid, err
	}
	if !n.policy.Trusts(s.Author, v) {
		return distrusted, nil
	}
	found, rules := lapsed, n.rules()
	err = n.scanSlots(k[:], nil, true, func(_ []byte, later *view.Slot) (bool, error) {
		if later.State != view.Void && rules.Due(later.Version) && rules.Allowed(later) {
			found = lapsedAndReplaced
		}
		return found == lapsed && later.Version != v, nil
	})
	return found, err
}

// Revoked reports whether this agent knows a version, and the policy forces it out of files. That holds for every version that is not
// allowed, unless its author has only lost the right and a later version counts.
func (n *Snapshot) Revoked(path string, v record.Version) (bool, error) {
	void, err := n.voidnessOf(n.s.network.PathKey(path), v)
	return void.forcesOut(), err
}

// Lapsed reports whether a version is Revoked only for as long as this agent knows no later one that counts.
func (n *Snapshot) Lapsed(path string, v record.Version) (bool, error) {
	void, err := n.voidnessOf(n.s.network.PathKey(path), v)
	return void == lapsed, err
}

// VersionForFiles is Version for a mirror that restores its last good state. It also reads a void version that is not Revoked, and an erased
// one that is spared. An agent holds only entries that were allowed when they came.
func (n *Snapshot) VersionForFiles(path string, v record.Version) (Item, error) {
	item, missing := n.Version(path, v)
	if !errors.Is(missing, ErrNotFound) || !n.policy.MayReadPath(n.s.self, path) {
		return item, missing
	}
	k := n.s.network.PathKey(path)
	void, err := n.voidnessOf(k, v)
	if err != nil {
		return Item{}, n.corrupt(path, err)
	}
	s, err := schema.ReadSlot(n.view, k, v)
	if err != nil {
		return Item{}, n.corrupt(path, err)
	}
	if void.forcesOut() || s == nil || !s.Holds() || !n.policy.MayRead(n.s.self, s.Tags) {
		return Item{}, missing
	}
	return intact(n.itemOf(path, s, true))
}
