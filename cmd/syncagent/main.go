// Command syncagent runs an agent and talks to one.
//
// Package commands has the command tree. Each group of commands is a package below internal, with a file for each command:
//
//	valuecmd    put, get, ls, rm, edit, cp, mv, diff, watch, history, batch, restore
//	datacmd     import, export, backup, restore-backup, compact
//	mirrorcmd   mirror, render, services
//	rolloutcmd  rollout
//	hostcmd     init, join, token, agent, reload, config, id, cert, playground
//	aclcmd      acl
//	statuscmd   status, hosts, doctor, peers
//
// The groups build on cli, which describes how a command is written, and on writer, convert, userfile and systemd.
//
// Commands, flags, exit codes and JSON keys are released: users have scripts that depend on them.
package main

import (
	"context"
	"os"
	"runtime"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/commands"
)

// version is set by the linker; a plain `go install` leaves it to the build information.
var version = ""

// The first thread only waits. Linux gives it the signals of the process, also while it hangs in a file system that does not answer, and
// SIGTERM would then stay undelivered. Only during init is a goroutine sure to be on that thread.
func init() { runtime.LockOSThread() }

func main() {
	code := make(chan int)
	go func() { code <- program().Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr) }()
	os.Exit(<-code)
}

// program returns syncagent with all its commands.
func program() cli.Program { return cli.Program{Version: version, AddCommands: commands.Add} }
