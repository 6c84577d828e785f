// Package wave decides when a host may take a change, so that a bad one stops at the first host.
//
// Every host decides for itself. It asks the others how far they are with exactly the versions that wait here, and takes them once
// enough hosts have run them without an error. There is no leader: the order of the hosts never changes, so they agree on who is next.
// The guarantee is G14 of ARCHITECTURE.md; network_test.go checks it in simulated networks.
//
// The hosts that have a change are the first ones in that order. So a waiting host asks from the front, and stops where the hosts
// still wait. Only the first step asks all hosts. It counts them, and its answers give that number to the later steps.
//
// With more than 65 members, that would still have all hosts dial the first ones. There, a host waits behind a neighbour, and signed
// passes save most questions: see follow.go.
//
// A refusal is remembered until the host that refused succeeds, or another change waits. Waiting hosts pass it on, so it outlives
// that host. refusal.go says who tries the next change.
//
// Nothing here reads a clock, a disk or the network, so nothing blocks but the question that the caller passes in.
//
// A version counts as run only if the mirror's journal has a pass for it, after its turn. Publishing, editing or confirming a file proves
// nothing. A host that refuses a change tells all members once, so that any of them can warn a new host.
package wave
