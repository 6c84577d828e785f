package spec

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

// Trigger is a command that runs after mirrored files changed.
type Trigger struct {
	// identifies the trigger across restarts; default: the path
	Name string `yaml:"name" example:"nginx"`
	// runs when this path or one below it changed on disk
	Path string `yaml:"path" required:"true" example:"/certs/web"`
	// the program and its arguments; a plain string is run by the shell
	Command []string `yaml:"command" required:"true" is:"command" example:"[systemctl, reload-or-restart, nginx]"`
	// time limit, after which the command and its children are killed
	Timeout Duration `yaml:"timeout" is:"timeout" example:"30s"`
	// wait until nothing has changed for min, at most for max; default: the mirror's
	Debounce Debounce `yaml:"debounce" example:"{min: 100ms, max: 2s}"`
	// maximum random delay after that; default: the mirror's
	Splay Duration `yaml:"splay" is:"splay" example:"30s"`
	// added to the agent's environment
	Env []string `yaml:"env" example:"['MODE=fast']"`
	// a name or number in /etc/passwd; for a user from LDAP or SSSD, begin the command with `runuser -u NAME --` instead.
	// Default: the user that the agent runs as
	User string `yaml:"user" is:"user" example:"nginx"`
	// how often to retry a failed command, with backoff: a number or forever
	Retries Retries `yaml:"retries" example:"forever"`
	// true: changed paths end in NUL bytes
	Null bool `yaml:"null" example:"false"`
}

// Title is the trigger's name, or its path. It names the trigger over restarts.
func (t *Trigger) Title() string { return cmp.Or(t.Name, t.Path) }

// check looks at what no tag says.
func (t *Trigger) check(k *checker) {
	if t.Path != "" {
		_, err := record.CleanPrefix(t.Path)
		k.note(Refuses, "path", err)
	}
	k.note(Closes, "path", usertext.CheckPath(t.Path))
	for n, e := range t.Env {
		name, _, ok := strings.Cut(e, "=")
		if !ok || name == "" || strings.ContainsRune(e, 0) {
			k.refuse(fmt.Sprintf("env[%d]", n), "want NAME=VALUE")
		}
	}
}

// Retries says how often a failed command is repeated, written as a number or "forever". The zero value is forever; else
// it is the number of attempts in all.
type Retries int

// UnmarshalText reads a number from 0 on, or "forever".
func (r *Retries) UnmarshalText(b []byte) error {
	if string(b) == "forever" {
		*r = 0
		return nil
	}
	n, err := strconv.ParseUint(string(b), 10, 31)
	if err != nil || n == math.MaxInt32 {
		return fmt.Errorf("want a number of retries or forever, not %q", b)
	}
	*r = Retries(n + 1)
	return nil
}

// MarshalText writes what UnmarshalText reads.
func (r Retries) MarshalText() ([]byte, error) {
	if r <= 0 {
		return []byte("forever"), nil
	}
	return strconv.AppendInt(nil, int64(r)-1, 10), nil
}
