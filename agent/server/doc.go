// Package server is the HTTP side of an agent: the services of agent/api/v1, raw values and watches by plain HTTP, health, metrics
// and the status page.
//
// New takes what handlers need of the agent. Serve and ServePlain answer on a listener until their context ends. A request goes
// this way:
//
//	listen      identifies the caller by its connection, and access knows its rights
//	routes.go   limits the number of requests, and deadlines.go the time that each may take
//	calls.go    checks the rule that the call has in the .proto, and passes it to the method of the same name
//
// Package kv has the methods that read and write values, package fleet the ones that ask other hosts, and admin.go, policy.go and
// backup.go the rest. Plain HTTP (raw*.go) builds the same messages and calls the same code.
//
// A watch or a list waits for its caller, and ends when the caller reads nothing for a minute. None of them holds up another.
package server
