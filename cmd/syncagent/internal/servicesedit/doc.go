// Package servicesedit shows, checks and publishes the services file for commands.
//
// Every change goes through prepare, which says what a file changes and refuses one that would undo later changes, and publish, which
// signs it. Both block on the agent and on the answers of other hosts. Waiting for hosts to run the file may take minutes.
package servicesedit
