package cli

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"syncagent/agent/api"
)

// Confirm asks the user a yes-or-no question, unless yes is set. It returns an error if the answer is no, or if there is no terminal.
func (env *Env) Confirm(yes bool, question string) error {
	if yes {
		return nil
	}
	if !env.Stdin.IsTerminal() {
		return Usagef("will not %s without confirmation", question).WithHint("add -y; -n lists what would be deleted")
	}
	fmt.Fprintf(env.Stderr, "%s? [y/N] ", question)
	answer, err := bufio.NewReader(env.Stdin).ReadString('\n')
	if err != nil {
		return errors.Join(api.Errorf("refused", "no answer"), err)
	}
	if a := strings.ToLower(strings.TrimSpace(answer)); a != "y" && a != "yes" {
		return api.Errorf("refused", "not confirmed, nothing changed")
	}
	return nil
}

// WarnAndAsk prints warnings and a hint about a likely mistake. On a terminal it then asks for confirmation; in a script it continues.
// So it is not for a loss that the command line has not asked for: that needs Confirm, or a refusal.
func (env *Env) WarnAndAsk(yes bool, warnings []string, hint, question string) error {
	for _, w := range warnings {
		env.Warn("%s", w)
	}
	if hint != "" {
		env.Hint("%s", hint)
	}
	if yes || !env.Stdin.IsTerminal() {
		return nil
	}
	return env.Confirm(false, question)
}
