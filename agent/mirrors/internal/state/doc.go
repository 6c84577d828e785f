// Package state has the records that a mirror, the list of its host and its gates exchange. A mirror in the agent and a service are
// described by the same records, so alarms, --wait and the answers of the waves agree, wherever a mirror runs.
//
// Each record costs more to read than the one before, and its type says what was read:
//
//	Outline  what a mirror is. It is cheap enough to be read for each of many paths
//	Mirror   how it is doing. Reading it waits for no disk
//	Full     a Mirror with the values that its files lack, which may take a look at the journal
//
// A File says how far a mirror is with one version of a path, and Stored what the store shows there. A Ruling is the answer of the gates
// to a Full, see carrier.go. The files *wire.go and conflicts.go convert records to the messages of a service, and back.
package state
