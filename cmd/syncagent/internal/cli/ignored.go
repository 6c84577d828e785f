package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A flag without effect gets a warning instead of an error, because scripts pass such flags and work. Only flags on the command line
// count: a variable is a default for many calls.

// noteGiven records the flags on the command line, before variables set others.
func (env *Env) noteGiven(cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		env.given = append(env.given, f.Name)
		if !isGlobal(cmd, f) {
			env.givenOwn = append(env.givenOwn, f.Name)
		}
	})
}

// Given reports whether the command line has one of the command's own flags.
func (env *Env) Given(flag string) bool { return slices.Contains(env.givenOwn, flag) }

// GivenGlobal is Given for a global flag.
func (env *Env) GivenGlobal(flag string) bool { return slices.Contains(env.given, flag) }

// Ignored warns that these flags of the command have no effect, if the command line has them.
func (env *Env) Ignored(why string, flags ...string) {
	for _, flag := range flags {
		if env.Given(flag) {
			env.warnIgnored(flag, why)
		}
	}
}

// IgnoredExcept is Ignored for all other flags of the command.
func (env *Env) IgnoredExcept(why string, used ...string) {
	for _, flag := range env.givenOwn {
		if !slices.Contains(used, flag) {
			env.warnIgnored(flag, why)
		}
	}
}

// warnIgnoredGlobals warns of the global flags that a command has not used by its end.
func (env *Env) warnIgnoredGlobals() {
	if slices.Contains(env.given, "server") && env.Server.Address != "" && !env.dialed {
		env.warnIgnored("server", "this command asks no other host")
	}
	if first := env.Stdout.first; slices.Contains(env.given, "output") && env.JSON() && first != 0 && first != '{' {
		env.warnIgnored("output json", "this result has no form in JSON")
	}
}

func (env *Env) warnIgnored(flag, why string) { env.Warn("--%s has no effect: %s", flag, why) }
