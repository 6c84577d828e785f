// Package signing finds the network and the admin key of a command, and signs policies, join tokens and orders to erase with that key.
// It also reads the policy files that people write.
//
// An admin signs nothing on the word of an agent alone, because that agent may be on a stolen host: see Admin.CheckBase.
// Calls of the agent block until --timeout passes.
package signing
