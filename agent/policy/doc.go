// Package policy plans changes of the policy. It returns the new text, what that text takes away, and whether it may be signed. It
// prints nothing, asks the user nothing, has no key and writes nothing.
//
// A change takes three steps:
//
//	base, err := policy.Load(ctx, agent, signer)  // the policy in force
//	plan, err := base.Plan(ctx, edit)             // the text, its findings and losses, and a refusal or a question
//	sealed, err := plan.Seal(ctx)                 // the text to sign, with its parent
//
// Between the last two, the caller shows the findings and gets an answer to the question. An [Edit] says what is to change: there is one
// type for each command. [Base.DryRun] runs the same guards for a text that is not to be signed. [Base.Compare] runs only the guards that
// need no right to read values.
//
// # Guarantees
//
//   - A plan that was refused, or that is only a preview, cannot be sealed.
//   - A plan is returned even with an error, and has the findings up to that error.
//   - Neither a missing answer of the agent nor a loss stops a revocation, unless it is meant to keep the values of its key.
//
// # Parts
//
//	plan.go, report.go, seal.go  the three steps and their results
//	file.go, revert.go, admit.go, invite.go, retire.go, revoke.go, handover.go, rules.go  the edits
//	loss.go, services.go, cuts.go, outdated.go  the guards
//	compare.go, interim.go, saved.go  a file in a repository
//	restriction.go  what the change in force has taken away
//	settle.go, keep*.go, carry*.go, surplus*.go  the keep lines by which values outlast a change
//	names.go, guests.go, stay.go, wayback.go  invited hosts and their invitations
//
// Every function with a context may block on the [Agent]. A preview of a large store takes minutes.
package policy
