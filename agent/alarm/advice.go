package alarm

import "syncagent/internal/cause"

// advice says what to do about each cause of an alarm that has several. Every caller sees it, so it names no path.
var advice = map[string]string{
	cause.Removals: "if the values were deleted by mistake: syncagent restore PREFIX --at TIME, or put the files back that this host publishes; " +
		"if they should go: syncagent mirror confirm NAME (--all-hosts: on every host)",
	cause.Retained: "if this host lost the right to read them by mistake: syncagent acl revert SERIAL; if the files should go: syncagent mirror confirm NAME",
	cause.Stopped: "write a better value: syncagent hosts PATH names the host that stopped the change, and syncagent status there says why; " +
		"only if the change is right: syncagent mirror confirm NAME (--all-hosts: on every host)",

	cause.Refused:    "write a better value, or repair the command: syncagent status on that host shows what it printed",
	cause.Drifted:    "make the file and its value equal again, or fix what the message names: the mirror only reports the difference",
	cause.Unwritable: "fix the first problem, which the message names (a full disk, a read-only part, a directory in the way); the mirror tries again",
	cause.Unrendered: "correct the template, write the value that it needs, or make its file writable: syncagent status on that host says which",

	cause.Services: "publish the services again, corrected if need be: syncagent services apply FILE; if no admin made this change, " +
		"syncagent history PATH names its author",

	cause.Replaced: "restore or mount the directory; to accept it as it is: syncagent mirror reset NAME",
	cause.Link:     "set `dir` to the directory that the message names, then run syncagent reload",
	cause.Unbound: "restart the service (systemctl restart syncagent), and do not reset the mirror; " +
		"if deployments replace the directory, name its parent in ReadWritePaths=",
	cause.Closed: "correct the setting that the message names, or add what this host lacks; syncagent config check lists all errors",

	cause.DamagedValue: "check the disk; the repair is automatic. Restart the agent later to clear the alarm",
	cause.DamagedRows:  "check the disk, and restart the agent now: it rebuilds its store",

	cause.Revoked:    "a revoked key never counts again: join with a new identity, in another directory (syncagent join TOKEN --dir DIR)",
	cause.Unlisted:   "if that is a mistake: syncagent acl admit NAME on the host with the admin key",
	cause.WrongClock: "compare the clocks of the hosts (date -u), and fix the time service where it is wrong",
	cause.TimeAhead:  "if the clock of this host is right, run syncagent doctor --reset-clock; otherwise fix its time service",
}
