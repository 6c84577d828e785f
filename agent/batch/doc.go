// Package batch has what commands that change many paths share: the limits and operations of one request, lists of paths whose
// memory does not grow, the refusal to delete below a prefix that has gaps, and the commands that repair modes.
//
// Only Gaps calls the agent. A long Spool writes a temporary file.
package batch
