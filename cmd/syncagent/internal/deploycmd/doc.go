// Package deploycmd has the commands plan and apply, which bring a fleet to the state that a repository describes, and save, which
// takes the fleet's policy and services into the repository.
//
// Plan and apply begin with the same comparison (compare.go), which writes nothing. The packages policyedit, servicesedit and importer do the work
// of each part, with the guards of `acl apply`, `services apply` and `import`. This package only knows their order (apply.go).
// Both also judge the run by the record of the one before (records.go, left.go), and apply stores its own (recordsteps.go, recorder.go).
// The comparison of the values yields their changes, each with the version that it may replace. One step writes them, and the steps that
// wait have none (values.go).
//
// It also has log and undo, which get their changes from package changelog. Both read one change in the same way (change.go). Undo
// compares it with the later ones (undolater.go), runs the guards of restore and apply (undocheck.go), and takes the steps of apply with
// the earlier states (undo.go, undovalues.go). It leaves a record (undorecord.go), by which apply refuses the undone content (undone.go).
// The client for macOS has only these two commands, and without services files (undoservices.go).
//
// Apply blocks until the hosts have confirmed each step.
package deploycmd
