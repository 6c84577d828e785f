// Package gates decides when a change may go live on this host, after other hosts have run it. Package wave has the rules; the gates
// apply them to the store, the network and the states of the host's mirrors, which is all that they know (Options).
//
// The agent makes one Host with New, and a Gate for each mirror with waves. A Gate gets the states of its mirror and answers with
// rulings: through Gate.Carrier in the agent, and through Gate.Note and Gate.NewRound for a service. No ruling waits for another host,
// since a gate asks in the background. The Host answers the gates of other hosts.
//
// Begin with gate.go, which defines the gate and its terms. To find out why a change waits, read look.go.
//
//	the gate               setup makes it, run answers the states of its mirror, decide changes its state, and look decides about a change.
//	                       change names the values of a change, and lock has it wait for a restart lock with its old files
//	the host that waits    store finds what must wait, roster whom to ask, question and ask put the question, and network carries it.
//	                       part, writes, suspended and fill handle a part of a change, a write in several mirrors, values aside and a fill.
//	                       In a large network, news lets it wait behind a neighbour, and passes proves to it what others have run
//	the host that answers  mirrors reads the states, answer and evidence read their verdicts, and blame tells a refusal from an earlier
//	                       failure. why and lock_why explain a wait. repairs ends the refusal of another part of a write
//	both                   memory outlasts restarts. stops announces a stopped change, and stopping announces that this agent ends.
//	                       renewed translates between the versions of a renewed value
//
// A suspended value is lifted once it has passed on the host that had refused it. It then waits for a turn like a new one.
package gates
