//go:build !faults

package apply

// plantedCommit stands where a fault tears a turn's commit apart.
func (t *Turn) plantedCommit() error { return nil }
