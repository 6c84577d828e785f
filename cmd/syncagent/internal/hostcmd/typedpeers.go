//go:build linux && !client

package hostcmd

import (
	"os"
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/lazyregexp"
	"syncagent/internal/shell"
)

// oneLineBootstrap matches the setting bootstrap as init writes it: whole, on a line of its own.
var oneLineBootstrap = lazyregexp.New(`(?m)^bootstrap:[ \t]+(\[.*\]|[^\s\[#>|])`)

// firstBootstrap returns the bootstrap list of a host that joins with the given addresses. They replace a list on one line, as in every
// release, since scripts may leave a placeholder there. A list in any other style stays, and gains them.
func (s *setup) firstBootstrap(env *cli.Env, given []string) []string {
	all := mergePeers(s.old.Bootstrap, given)
	text, _ := os.ReadFile(s.file) // without a file there is no list to replace
	if !oneLineBootstrap().Match(text) {
		return all
	}
	dropped := slices.DeleteFunc(all, func(a string) bool { return slices.Contains(given, a) })
	if len(dropped) > 0 {
		env.Warn("the addresses of the token replace the line bootstrap in %s", s.file)
		env.Hint("to add yours again: syncagent join TOKEN%s --peer %s", s.quotedFlag(), shell.Quote(strings.Join(dropped, ",")))
	}
	return given
}
