package config

import (
	"slices"
)

// ForeignSetting is a setting of consul-template or confd for a template.
type ForeignSetting struct {
	Name  string
	Field string // of TemplateConfig that has its value; empty: none
	Note  string // what differs
}

// ForeignSettings are in the order in which they are written.
var ForeignSettings = []ForeignSetting{
	{"source", "source", ""},
	{"src", "source", ""},
	{"contents", "", "save the text as a file and name it as source, or keep it in the store with from_store"},
	{"destination", "destination", ""},
	{"dest", "destination", ""},
	{"prefix", "prefix", ""},
	{"keys", "keys", ""},
	{"left_delimiter", "left_delimiter", ""},
	{"right_delimiter", "right_delimiter", ""},
	{"perms", "file_mode", ""},
	{"mode", "file_mode", ""},
	{"owner", "owner", ""},
	{"user", "owner", ""},
	{"uid", "owner", ""},
	{"group", "group", ""},
	{"gid", "group", ""},
	{"check_cmd", "check", "the new file is $SYNCAGENT_STAGED/NAME in place of {{.src}}"},
	{"command", "on_change", ""},
	{"reload_cmd", "on_change", ""},
	{"command_timeout", "timeout", ""},
	{"wait", "debounce", "the file changes at once, and the command waits"},
	{"debounce", "debounce", ""},
	{"min_reload_interval", "", "debounce joins changes that come together, up to its max"},
	{"exec", "", "on_change has its command and timeout; the rest has no counterpart"},
	{"backup", "", "rollback: true restores the old file if on_change fails; what was there before the first change is kept for 30 days"},
	{"output_format", "", "let check look at the file, as in: jq . $SYNCAGENT_STAGED/NAME"},
	{"create_dest_dirs", "", "missing directories are always made"},
	{"error_on_missing_key", "", "a missing value always holds the file back"},
	{"error_fatal", "", "the other templates always go on"},
	{"function_denylist", "", "a template with from_store sees neither files nor variables of the host"},
	{"sandbox_path", "", "a template with from_store sees neither files nor variables of the host"},
}

// insteadInTemplate returns what to write for an unknown field; empty: nothing is known about it.
func insteadInTemplate(name string) string {
	i := slices.IndexFunc(ForeignSettings, func(s ForeignSetting) bool { return s.Name == name })
	switch {
	case i < 0:
		return ""
	case ForeignSettings[i].Field == "":
		return "leave it out: " + ForeignSettings[i].Note
	case ForeignSettings[i].Note == "":
		return "write " + ForeignSettings[i].Field
	}
	return "write " + ForeignSettings[i].Field + ": " + ForeignSettings[i].Note
}
