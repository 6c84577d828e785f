package trigger

import (
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// ofServiceManager are the variables by which systemd talks to this process. A command that had them would answer in its name.
var ofServiceManager = []string{"NOTIFY_SOCKET", "WATCHDOG_PID", "WATCHDOG_USEC"}

// environment returns the variables that every command starts with: those of this process, and HOME, which systemd does not give to a
// service of root.
func environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(ofServiceManager, name)
	})
	if os.Getenv("HOME") != "" {
		return env
	}
	home := "/" // as login does for a user without one
	if u, err := user.LookupId(strconv.Itoa(os.Geteuid())); err == nil && u.HomeDir != "" {
		home = u.HomeDir
	}
	return append(env, "HOME="+home)
}
