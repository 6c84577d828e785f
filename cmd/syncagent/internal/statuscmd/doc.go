// Package statuscmd has the commands that show whether hosts are healthy and in step: status, hosts, doctor and peers.
//
// The agent collects the answers of other hosts, so these commands wait up to --timeout for them.
package statuscmd
