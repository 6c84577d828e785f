package lives

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// The paths that all roles may use. Roles and hosts also have paths of their own.
const (
	topPrefix   = "/cfg"
	appsPrefix  = "/cfg/app"
	certsPrefix = "/cfg/app/certs"
	certPath    = "/cfg/app/certs/cert"
	keyPath     = "/cfg/app/certs/key"
)

// The last parts of some paths.
const (
	extraName    = "sub/extra" // comes and goes, and its directory with it
	overrideName = "override"  // comes and goes
	leaseName    = "lease"     // has a TTL
	editionName  = "edition"   // a stored template that may stop reading a value
	defaultsName = "defaults"  // a stored template with a default for the override
)

func isOptional(p string) bool {
	return strings.HasSuffix(p, extraName) || path.Base(p) == overrideName
}

func isBelow(p, prefix string) bool {
	return p == prefix || strings.HasPrefix(p, strings.TrimSuffix(prefix, "/")+"/")
}

// flaw says which command of an application is the first to fail with a value.
type flaw string

const (
	flawless     flaw = "good"
	typo         flaw = "typo"  // the check, and the restart too
	crash        flaw = "crash" // the restart
	sickness     flaw = "sick"  // only the probe
	lateSickness flaw = "late"  // only the probe, after it has passed for a while
	fromAfar     flaw = "afar"  // only the probe of a rollout
)

const (
	wordMark  = "word#" // begins every word, so that a search finds them in any file
	everybody = "all"
)

// word is one version of one path. No other version has its number, so a file or an output shows where its content came from.
type word struct {
	number int
	path   string
	flaw   flaw
	victim string // the role or the host that it harms, or everybody
	ruins  int    // after it, an application fails with any files until it loads a word with this number or a higher one; 0: it does not

	batch []*word // the words that the same write gives to all hosts of a role, each below its own name; nil: it is alone

	needs *word // of the same write: commands fail unless the partners of their application have it in their files; may be nil

	slows string        // the command that takes longer on the first host that has the word; empty: none
	delay time.Duration // by so much, as far as its timeout allows

	readsOld bool          // as an edition, it reads the value "old"
	expires  time.Duration // by the clock of the record; 0: never
	deploy   *deploy       // that wrote it; nil: it was there from the start
	judged   bool          // by the law of spread
}

// String has the victim in capitals. With the name of a host, a stored template would give that host another definition than its peers.
func (w *word) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s%03d_%s_%s", wordMark, w.number, w.flaw, strings.ToUpper(w.victim)), "_")
}

func (w *word) harms(a *app) bool {
	return w.victim == everybody || w.victim == a.role || w.victim == a.node.name
}

// hasExpired reports false for nil.
func (w *word) hasExpired(at time.Duration) bool { return w != nil && w.expires > 0 && w.expires <= at }

// value returns what is stored.
func (w *word) value() string {
	switch path.Base(w.path) {
	case defaultsName:
		return fmt.Sprintf(`{{keyOrDefault %q %q}}`, overrideName, w)
	case editionName:
		own := path.Join(appsPrefix, path.Base(path.Dir(w.path)))
		if w.readsOld {
			return fmt.Sprintf(`%s {{key "%s/conf"}} {{key "%[2]s/old"}}`, w, own)
		}
		return fmt.Sprintf(`%s {{key "%s/conf"}}`, w, own)
	}
	return w.String()
}

// stock is values by path. In a change, nil stands for a removal.
type stock map[string]*word

func (s stock) paths() []string { return slices.Sorted(maps.Keys(s)) }

// with returns the values after a change.
func (s stock) with(change stock) stock {
	after := maps.Clone(s)
	maps.Copy(after, change)
	maps.DeleteFunc(after, func(_ string, w *word) bool { return w == nil })
	return after
}

// bad returns the paths whose value has a flaw.
func (s stock) bad() []string {
	return those(s.paths(), func(p string) bool { return s[p] != nil && s[p].flaw != flawless })
}

// line returns the words at some paths, as a template prints them.
func (s stock) line(paths ...string) string {
	var words []string
	for _, p := range paths {
		if s[p] != nil {
			words = append(words, s[p].String())
		}
	}
	return strings.Join(words, " ")
}

func (s stock) String() string {
	var parts []string
	for _, p := range s.paths() {
		parts = append(parts, p+"="+cmp.Or(s.line(p), "(removed)"))
	}
	return strings.Join(parts, " ")
}
