// Package aclcmd has the command acl, which adds and removes hosts, and shows and changes the policy.
//
// Every change goes through applyPolicy: it edits the text in force, checks what the new text takes away (loss.go), signs it, and
// puts it in force. Commands may wait for a confirmation on a terminal, and admit waits for hosts that have just started.
package aclcmd
