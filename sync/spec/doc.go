// Package spec defines a mirror, a template, a registration and a trigger: their settings, what must hold for them, and how two of them differ.
//
// The agent's configuration, the flags of mirror and render, the services file and the file of a service all fill these types, so an entry
// means the same in each. Package agent/mirrors runs them.
//
// A setting is one field. Its comment is for operators, as `make proto` copies it to configs/syncagent.yaml. Its tags say the rest:
//
//	yaml       the key
//	default    its value if it is left out, as Setting.Set reads it
//	example    its value in configs/syncagent.yaml
//	flag       the help of its flag, with the word for the value in <>; without this tag it has no flag
//	group      the heading of that flag in the help
//	quiet      "true": a new value changes no file and no command, so it makes no command run; else "false"
//	path       it is a file or directory
//	required   it must be set; on the command line it is an argument
//	oneof      the words that are allowed
//	is         what else its value is: command, pattern, text, key, user, group, timeout, splay, waves or lock
//	modes      the modes of a mirror in which it has a meaning
//	needs      settings of which one must be set, too
//	conflicts  a setting that must not be set
//	why        the end of the message for modes, needs or conflicts
//	tolerated  modes, needs and conflicts give a warning instead of an error, because a release has accepted that
//	unset      a word that means the same as leaving the setting out
//
// Another kind of entry is a struct with such fields and a method Title. Settings, Check and Diff work for it as they are.
//
// Only Lacks and Closed can block: they ask the host's user database.
package spec
