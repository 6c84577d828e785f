// Package importer compares a directory or stream with the store, and gives the differences to a Writer.
//
// Make an Importer with New, call Copy and Finish, wait for other hosts, and call Verify, which looks for writes of others that the
// import had not seen. At most one batch of values is in memory. The guards refuse an input at the wrong depth, an empty one, and a
// mode that would expose a value or lock out its readers. ChangesFrom makes the same comparison for a rollout.
//
// A command that checks first and writes later calls ReadStored for all its directories, and Rehearse for each. Write then sends the
// changes of all of them together, each only over the version that was compared. Differences tells whether the result still stands.
//
// Calls block on the agent and on the input. The package prints nothing: messages go to the User of its Session.
package importer
