package deployrecord

import (
	"crypto/sha256"
	"fmt"
	"path"
	"strings"
	"time"
	"unicode"
)

// ownPrefix has syncagent's own values, which no deploy selects.
const ownPrefix = "/syncagent"

// Root is the prefix of all records.
const Root = ownPrefix + "/deploys"

// Lifetime is how long the record at Name.Run lasts.
const Lifetime = 366 * 24 * time.Hour

// maxName limits a Name, in bytes.
const maxName = 128

// Name is the name of a deploy file in the fleet. It is one segment of a path, so that a rule for one name covers no other.
type Name string

// ParseName checks the setting `name`.
func ParseName(text string) (Name, error) {
	if text == "" || len(text) > maxName || text[0] == '.' || strings.ContainsFunc(text, unfit) {
		return "", fmt.Errorf("name %.40q: want 1 to %d letters, digits, dots, hyphens or underscores, and no dot at the start", text, maxName)
	}
	return Name(text), nil
}

// DefaultName makes a name from the path of a deploy file in its repository: infra/deploy.yaml becomes infra-deploy.
func DefaultName(file string) Name {
	text := strings.Map(func(r rune) rune {
		if unfit(r) {
			return '-'
		}
		return r
	}, strings.TrimSuffix(file, path.Ext(file)))
	name, err := ParseName(strings.TrimLeft(text, ".-"))
	if err != nil { // too long, or nothing is left
		sum := sha256.Sum256([]byte(file))
		return Name(fmt.Sprintf("deploy-%x", sum[:6]))
	}
	return name
}

func unfit(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-", r)
}

// Prefix covers all records of the name.
func (n Name) Prefix() string { return Root + "/" + string(n) }

// Latest is the path of the newest record. It never expires, and only it has a Lineage.
func (n Name) Latest() string { return n.Prefix() + "/latest" }

// By is the path of the newest record of one author, who is given by peer ID. It never expires, because it has to vouch for that
// author's values after other keys have deployed.
func (n Name) By(author string) string { return n.Prefix() + "/by/" + author }

// Run is the path of the record of one run, which expires after Lifetime.
func (n Name) Run(id string) string { return n.Prefix() + "/runs/" + id }

// NoDeploy is the name under which undo records that it has taken back any other change than a deploy. ParseName refuses it.
const NoDeploy Name = ".undo"

// NameOfRun returns the name in a path that Run has made; false for any other path.
func NameOfRun(at string) (Name, bool) {
	rest, below := strings.CutPrefix(at, Root+"/")
	segments := strings.Split(rest, "/")
	return Name(segments[0]), below && len(segments) == 3 && segments[1] == "runs"
}

// RunID returns an ID that sorts by the start of its run. The random number tells runs of the same second apart.
func RunID(start time.Time, random uint32) string {
	return fmt.Sprintf("%s-%08x", start.UTC().Format("20060102T150405Z"), random)
}
