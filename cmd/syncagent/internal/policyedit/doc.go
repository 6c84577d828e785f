// Package policyedit makes the changes of the policy that commands ask for: one exported function for each, with its options.
//
// Every change goes through applyPolicy: it edits the text in force, checks what the new text takes away (loss.go), signs it, and
// puts it in force. A change may wait for a confirmation on a terminal, and Admit waits for hosts that have just started.
package policyedit
