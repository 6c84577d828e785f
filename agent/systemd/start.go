package systemd

// StartCommand returns the command line that starts the agent with a configuration file. It prefers the service, whose user could not
// open the files of an agent that root ran by hand.
func StartCommand(file, quotedFlag string) string {
	if Agent.Reads(file) {
		return Agent.Prepare() + "systemctl enable --now syncagent"
	}
	return "syncagent agent" + quotedFlag
}
