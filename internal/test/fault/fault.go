// Package fault lets tests break the program: kill the process at a named step, plant a bug that other tests must find,
// or shift the clock. All of it exists only in builds with the tag "faults"; in any other the calls are empty and
// compile to nothing.
//
// Each step has a name, which stands in the source where it happens. `make faults` finds all names there: a process must
// survive being killed at every step. Bugs do not stand in the source: test/planted_test.go inserts them when it compiles.
//
// In a build with the tag, the environment says what happens in a process:
//
//	SYNCAGENT_FAILPOINT=NAME or NAME:N   it dies, as by kill -9, when it comes to that step for the Nth time
//	SYNCAGENT_FAULT=NAME                 this bug is switched on, if it was inserted
//	SYNCAGENT_CLOCK=DURATION             the wall clock is off by so much, e.g. -3m
package fault
