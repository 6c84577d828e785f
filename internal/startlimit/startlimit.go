// Package startlimit words advice about the start limit of systemd, which refuses to start a unit more than five times within ten
// seconds by default. A rollback meets it first: its restart follows those of earlier changes, and those of a unit that fails and
// restarts itself. Nothing is decided by these texts, and they quote only names of units: commands and their output may hold secrets.
package startlimit

import (
	"strings"

	"syncagent/internal/lazyregexp"
)

const unitName = `([A-Za-z0-9][A-Za-z0-9@_.:-]{0,254})`

var (
	// starting matches a call of systemctl that may start a unit, with its verb and the unit.
	starting = lazyregexp.New(`\bsystemctl(?: +--?[a-z-]+)* +((?:try-)?(?:reload-or-)?restart|start)(?: +--?[a-z-]+)* +['"]?` + unitName)
	// failedJob matches how systemctl reports that. It names the limit only if the unit had not failed before.
	failedJob = lazyregexp.New(`Job for ` + unitName + ` failed( because start of the service was attempted too often)?`)
)

// Advice returns what to add to the report that a command has failed with files that worked before; empty if systemd has no part in it.
func Advice(command []string, output []byte) string {
	line := strings.Join(command, " ")
	job, call := failedJob.FindStringSubmatch(string(output)), starting.FindStringSubmatch(line)
	switch {
	case job != nil && job[2] != "":
		return "systemd's start limit refuses the restart; run: " + repair(job[1])
	case strings.Contains(line, "reset-failed"):
		return ""
	case job != nil:
		return "systemd's start limit may refuse the restart; run: " + repair(job[1])
	case call != nil:
		return "systemd's start limit may refuse the restart; run: " + repair(call[2])
	}
	return ""
}

func repair(unit string) string {
	return "systemctl reset-failed " + unit + "; systemctl restart " + unit
}

// Exposed returns the unit that a line for the shell restarts at every change without clearing its start limit; empty: none.
func Exposed(line string) (unit string) {
	call := starting.FindStringSubmatch(line)
	if call == nil || strings.Contains(call[1], "reload") || strings.Contains(line, "reset-failed") {
		return ""
	}
	return call[2]
}
