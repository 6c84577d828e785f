// Package registration keeps the values that a host stores about itself.
//
// The Registry, in the agent, does all writing. It gets its entries from the configuration, and from the follower of the services file.
// It keeps each fact equal to its entry, and deletes the value of an entry that is gone or paused, also after a restart.
//
// It never renews a heartbeat by itself. Each Beat does that, and Probers send one after each probe. They run where the entry came from,
// so a probe has the rights of the other commands there: those of the agent for the configuration, and root's for the services file.
//
// The kernel chooses {address}. When that changes, the Registry has the probe run early, and keeps the old value until the new one is written.
//
// A host may register before the network has set its clock. See MendClock for how that is undone.
//
// A host that is put out may be off, so the command that changes the policy removes its values. It recognises them by a mark, see
// record.Entry.IsRegistration.
package registration
