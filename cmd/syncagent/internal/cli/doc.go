// Package cli has what all commands share: the root command with the global flags, input and output, errors and exit codes, and the
// client of the agent. An Env holds these for one run of the program.
//
// A command is a file with two functions. The first describes it, and the second does the work, so a test can call it directly:
//
//	func Put(env *cli.Env) *cobra.Command
//	func runPut(ctx context.Context, env *cli.Env, args []string, o putOptions) error
//
// Run and RunWith join the two. The usage line determines how many arguments the command takes and how shells complete them. Before
// it runs, environment variables set the flags that the command line left out, and empty arguments are refused (arguments.go).
//
// --config also takes a client file. If that, a configuration or a deploy file names a network, no call reaches another (fleet.go).
//
// The help screen (help.go) has a few lines of Long, the usage, the examples, the flags and one link. Rules and rare cases belong in
// the manual. The examples are paragraphs of shell commands, which the scripts of package main type.
//
// Results go to standard output through Env.Show, ShowEach and ShowTable, which follow --output. Everything else goes to standard
// error through Env.Note, Env.Warn and Env.Hint. A command returns its error, and the table in failure.go maps the code of an
// api.Error to the exit code. A failed write to standard output fails the command, so a full disk never looks like a short result.
// A flag that has no effect in a call is reported through Env.Ignored.
// Both streams keep escape sequences and direction marks from a terminal (streams.go).
//
// Calls of the agent block until their context ends or --timeout passes. Reads of standard input end when the command is interrupted.
// An Env belongs to the goroutine of its command.
//
// The client for other systems has no agent, no mirrors and no configuration. The build tag client selects it on Linux too. Files
// that need those parts have the constraint "linux && !client", and files named *_client.go stand in for them.
package cli
