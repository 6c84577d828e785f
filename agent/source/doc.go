// Package source connects one mirror or template with the values of an agent. It turns the interfaces of sync/mirror and sync/template
// into calls of the agent's API.
//
// A mirror inside the agent gets its Source from InAgent. A mirror in a process of its own uses Source{Client: c}. Package
// agent/mirrors then adds what that mirror needs, with WithLog, WithFailover and WithCache.
//
// A Source is safe for concurrent use. Its calls block until the agent answers or the context ends. It writes no file, except for the
// record of deletes that a failover needs.
//
// # Files
//
//	source.go          the type Source
//	transport.go       carries its calls, directly or over HTTP; headers.go chooses which view of the store the agent gives a client
//	read.go, watch.go  list, fetch and follow values; denied.go marks the reads that the policy forbids
//	write.go           publishes the edits of a mirror
//	absences.go        asks why a version is no longer shown, and when it expires
//	gaps.go            asks whether the agent lacks values; incoming.go asks which large values are on their way
//	template_*.go      give a template one state of the store, and cache the values that it has read
//	failover*.go       keep a deleted value away after the client has moved to an agent that lacks the delete
//	deletelog.go       records those deletes on disk
package source
