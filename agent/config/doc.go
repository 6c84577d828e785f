// Package config reads, checks and writes the settings of an agent.
//
// Load reads a file, and puts environment variables and flags over it. Its error lists all faults at once, each with its
// line and the nearest known name. Check also names what this host lacks: users, groups and files of triggers, without
// which an agent starts nevertheless. Render writes a Config with a comment for every key, and Load reads the same from it.
//
// To add a setting, add a field with its comment and tags to a struct here, see Config, and run `make proto`. The example file, the
// schema, the variable, the flag, `config show` and the reload follow from that. What must hold for it goes into Config.Check.
// Package spec has the settings of mirrors, templates and triggers.
//
// Functions that take a file read at most 1 MiB of it. Those that look for missing users and groups ask the host's user
// database, which may block while a directory service does not answer. Config.MissingParts opens a port for a moment to see whether
// the host has an address; nothing else here uses the network, and nothing runs a command.
package config
