// Package containers warns of commands that call a container engine in a way that looks right and does harm, such as a check that tests the old files.
//
// It reads a command and the scripts that it names, so it can be wrong both ways. Nothing may be decided by a warning: no exit code and no alarm.
// A warning quotes only the engine and its subcommand, because commands may hold secrets. A script that hangs is given up after a moment.
package containers

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/stall"
	"syncagent/sync/trigger"
)

// maxScript is the size of the largest script that is read.
const maxScript = 1 << 20

// Warning describes a trap, and the form of the command that works.
type Warning struct{ Message, Hint string }

// command is a command of a mirror, template or trigger.
type command struct {
	title    string // begins its warnings
	args     []string
	staged   bool // it is a check that runs before the new files are in place
	confined bool // it runs in a unit of the package
}

// use is a call of an engine with its circumstances.
type use struct {
	command
	call
	namesStaged bool // the command or one of its scripts has $SYNCAGENT_STAGED
}

func (u use) seesOldFiles() bool { return u.staged && !u.namesStaged }

// forbidden reports whether the unit stops the call. podman has no daemon, so it inherits the confinement.
func (u use) forbidden() bool {
	return u.confined && strings.HasPrefix(u.engine, "podman") && !u.delegated
}

// traps has a row for each warning. In a hint, CALL stands for the engine and its verb.
var traps = []struct {
	applies      func(use) bool
	effect, hint string
}{
	{
		func(u use) bool { return u.seesOldFiles() && u.does(enters, starts) },
		"tests the old files, so a bad change would pass",
		"set check_in_place (--check-in-place), which puts the new files in place for the check",
	},
	{
		func(u use) bool { return u.seesOldFiles() && u.does(creates, runs) },
		"may test the old files, so a bad change would pass",
		"mount the new files: CALL --rm --user 0 -v $SYNCAGENT_STAGED:DIR:ro IMAGE COMMAND",
	},
	{
		func(u use) bool { return u.staged && u.namesStaged && u.does(creates, runs) && !u.asRoot },
		"may find no files and pass a bad change, because only the mirror's user can read $SYNCAGENT_STAGED",
		"run the container as root: CALL --rm --user 0 -v $SYNCAGENT_STAGED:DIR:ro IMAGE COMMAND",
	},
	{
		func(u use) bool { return u.forbidden() && u.does(enters, visits, runs) },
		"fails under the confinement of syncagent's units",
		"in a mirror or template service, use: systemd-run -q --wait --pipe --collect CALL ...",
	},
	{
		func(u use) bool { return u.forbidden() && u.does(starts) },
		"cannot start a container under the confinement of syncagent's units, so the container would stay down",
		"in a mirror or template service, reload with `podman kill -s HUP CONTAINER`, or give the container a unit and use `systemctl restart UNIT`",
	},
	{
		func(u use) bool { return strings.HasPrefix(u.engine, "docker") && u.does(kills) && u.namesSignal },
		"counts as a manual stop with any signal, so the container may stay down after a crash or a restart of Docker",
		"send the signal from inside the container: docker exec CONTAINER sh -c 'kill -HUP 1'",
	},
}

// warnings returns each trap of the command once.
func (c command) warnings() (found []Warning) {
	if len(c.args) == 0 {
		return nil
	}
	line := strings.Join(c.args, " ")
	texts, err := stall.Read(line, func() ([]string, error) { return trigger.Command{Args: c.args}.Texts(maxScript), nil })
	if err != nil {
		texts = []string{line}
	}
	text := code(strings.Join(texts, "\n"))
	calls := callsIn(text)
	namesStaged := strings.Contains(text, "SYNCAGENT_STAGED")
	for _, trap := range traps {
		i := slices.IndexFunc(calls, func(one call) bool { return trap.applies(use{c, one, namesStaged}) })
		if i < 0 {
			continue
		}
		name := calls[i].engine + " " + calls[i].verb
		found = append(found, Warning{
			Message: fmt.Sprintf("%s: `%s` %s", c.title, name, trap.effect),
			Hint:    strings.ReplaceAll(trap.hint, "CALL", name) + "; see /usr/share/doc/syncagent/docs/containers.md",
		})
	}
	return found
}
