// Package policyedit runs the commands that change the policy: one exported function for each, with its options.
//
// Package policy decides what the new text is, and what it takes away. This package turns the arguments into an edit, shows the plan and
// asks the admin (show.go), signs the text (sign.go), and waits for other members to get it (reach.go). A change may wait for a
// confirmation on a terminal, and Admit waits for hosts that have just started.
package policyedit
