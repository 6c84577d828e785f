// Package writer sends the writes of a command to the agent, and waits until other hosts have them.
//
// A Writer splits any number of changes into atomic writes that stay below the limits of a block. If a write fails after others
// succeeded, the error says how many paths were written. It keeps at most one batch of values in memory.
// NewImporter joins it to package importer.
//
// Writes block until the agent has stored them or --timeout passes. Writer.Await blocks until the hosts of --wait have them.
package writer
