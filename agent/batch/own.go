package batch

import (
	"slices"
	"strings"

	"syncagent/internal/record"
)

// OwnPrefix has syncagent's own values, such as the signed services file. Hosts refuse an older file or one of another network, so a
// command that works on "/" leaves these values alone.
const OwnPrefix = "/syncagent"

// Own keeps syncagent's own values out of a command that changes a whole prefix.
type Own struct {
	spared bool // the command works on "/"
	met    bool // it would have changed one of them
}

// OwnBelow returns the Own of a command that works on a prefix.
func OwnBelow(prefix string) *Own { return &Own{spared: prefix == "/"} }

// Spares reports whether the command has to leave a path alone.
func (o *Own) Spares(path string) bool { return o.spared && record.Covers(OwnPrefix, path) }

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
	return []string{OwnPrefix}
}

// Note says so if the command has skipped a path.
func (o *Own) Note(to Reporter) {
	if o.met {
		to.Note("%s stays as it is, because it belongs to syncagent; to change it, name it as the prefix", OwnPrefix)
	}
}

// OwnOfImport is OwnBelow for an import. A pattern of --include can name syncagent's own values too.
func OwnOfImport(prefix string, include []string) *Own {
	named := slices.ContainsFunc(include, func(pattern string) bool { return record.Covers(OwnPrefix, "/"+strings.Trim(pattern, "/")) })
	return &Own{spared: prefix == "/" && !named}
}
