// Package testkit has what tests of all packages share: seeds, free ports, and the mark of a slow test. Nothing here blocks.
package testkit
