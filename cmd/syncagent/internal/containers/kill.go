// Package containers warns of commands that reload a container with `docker kill`. That looks right, but suspends the restart policy.
//
// It reads a command and the scripts that it names, so it can be wrong both ways. Nothing may be decided by a warning: no exit code and no alarm.
// A warning quotes nothing of the command, which may hold secrets. A script that hangs is given up after a moment.
package containers

import (
	"slices"
	"strings"

	"syncagent/internal/sys/stall"
	"syncagent/internal/text/lazyregexp"
	"syncagent/sync/trigger"
)

// maxScript is the size of the largest script that is read.
const maxScript = 1 << 20

// Warning describes a trap, and the form of the command that works.
type Warning struct{ Message, Hint string }

var (
	comment = lazyregexp.New(`(?m)(^|\s)#.*$`)
	// punctuation separates words in the shell, and in a list of arguments in another language.
	punctuation = lazyregexp.New("([ \t'\"`$()\\[\\],=]|\\\\\n)+")
	// killsWithSignal matches such words from the engine to the flag for a signal. Only nouns, flags and their values precede the verb.
	killsWithSignal = lazyregexp.New(`\bdocker(-compose)?( container| compose| -\S+( [^\s;&|]+)?)* kill( [^\s;&|]+)* (--signal |-s)`)
)

// inCommand returns the warning for a command, if it has one. Title begins it.
func inCommand(title string, args []string) []Warning {
	if len(args) == 0 {
		return nil
	}
	line := strings.Join(args, " ")
	texts, err := stall.Read(line, func() ([]string, error) { return trigger.Command{Args: args}.Texts(maxScript), nil })
	if err != nil {
		texts = []string{line}
	}
	kills := func(text string) bool {
		return killsWithSignal().MatchString(punctuation().ReplaceAllString(comment().ReplaceAllString(text, ""), " "))
	}
	if !slices.ContainsFunc(texts, kills) {
		return nil
	}
	return []Warning{{
		Message: title + ": `docker kill` counts as a manual stop with any signal, so the container may stay down after a crash or a restart of Docker",
		Hint:    "send the signal from inside the container: docker exec CONTAINER sh -c 'kill -HUP 1'; see /usr/share/doc/syncagent/docs/containers.md",
	}}
}
