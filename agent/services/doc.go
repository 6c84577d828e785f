// Package services gives the hosts of a group their mirrors and templates, from one file that an admin has signed.
//
// The path of a change:
//
//  1. `syncagent services apply` signs the file, and puts it below api.ServicesPrefix, once for each group (signed.go).
//  2. On each host that has opted in (enable.go), root runs a mirror of the copies for its groups, with waves (follow.go). Hosts of other
//     groups have other paths, so they prove nothing about a definition that they do not run.
//  3. The check of that mirror is Check. It verifies the file (trust.go).
//  4. Its command is Make. It makes the units (make.go), and fails unless the changed ones work (prove.go). The mirror then restores the
//     earlier file and runs Make again, and other hosts hold the change.
//
// Make tries all changed definitions together. Each destination has a state directory of its own, which gets a savepoint. A mirror that
// finds one keeps every file there before it first changes it, tests its own settings, and records a verdict. One write of root's memory
// accepts all services; otherwise the savepoints are restored, also after a crash.
//
// Between files, the follower repairs the units and follows the groups of the host, whenever something has changed (look.go).
//
// Definitions run commands as root, so nothing that the agent says is believed without a signature. The mirror only times the steps: an
// agent or another host can make it skip its check, so Make verifies again. Both take turns with the follower by a lock.
package services
