package writer

import (
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// ownPrefix has syncagent's own values, such as the signed services file. Hosts refuse an older file or one of another network, so a
// command that works on "/" leaves these values alone.
const ownPrefix = "/syncagent"

// Own keeps syncagent's own values out of a command that changes a whole prefix.
type Own struct {
	spared bool // the command works on "/"
	met    bool // it would have changed one of them
}

// OwnBelow returns the Own of a command that works on a prefix.
func OwnBelow(prefix string) *Own { return &Own{spared: prefix == "/"} }

// Spares reports whether the command has to leave a path alone.
func (o *Own) Spares(path string) bool { return o.spared && record.Covers(ownPrefix, path) }

// Skips is Spares for a path that the command would change otherwise.
func (o *Own) Skips(path string) bool {
	o.met = o.met || o.Spares(path)
	return o.Spares(path)
}

// Prefixes returns what is spared, as for ListRequest.CheckExcept.
func (o *Own) Prefixes() []string {
	if !o.spared {
		return nil
	}
	return []string{ownPrefix}
}

// Note says so if the command has skipped a path.
func (o *Own) Note(env *cli.Env) {
	if o.met {
		env.Note("%s stays as it is, because it belongs to syncagent; to change it, name it as the prefix", ownPrefix)
	}
}

// ownOfImport is OwnBelow for an import. A pattern of --include can name syncagent's own values too.
func ownOfImport(prefix string, include []string) *Own {
	named := slices.ContainsFunc(include, func(pattern string) bool { return record.Covers(ownPrefix, "/"+strings.Trim(pattern, "/")) })
	return &Own{spared: prefix == "/" && !named}
}
