package git

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/go-git/go-git/v6/plumbing"
)

// ID names a commit, in 40 or 64 hexadecimal digits.
type ID string

// Commit is what this package reads of a commit.
type Commit struct {
	ID      ID
	Parents []ID
	Subject string // the first paragraph of the message, in one line. It is the author's text: of any length, and with any bytes

	tree plumbing.Hash
}

// Head returns the commit that is checked out. Its ID is empty if the branch has no commit yet.
func (in *Checkout) Head() (Commit, error) { return in.head() }

func (in *Checkout) readHead() (Commit, error) {
	id, err := in.resolveHead()
	if err != nil || id == "" {
		return Commit{}, err
	}
	if !plumbing.IsHash(string(id)) {
		return Commit{}, fmt.Errorf("HEAD in %s names no commit", in.gitDir)
	}
	return in.commit(id)
}

// Has reports whether the repository has a commit, on any branch or on none. The ID may be any text.
func (in *Checkout) Has(id ID) bool {
	_, err := in.commit(id)
	return err == nil
}

func (in *Checkout) commit(id ID) (Commit, error) {
	hash, valid := plumbing.FromHex(string(id))
	if !valid || len(id) != in.format.HexSize() {
		return Commit{}, errMissing
	}
	content, err := in.object(plumbing.CommitObject, hash)
	if err != nil {
		return Commit{}, err
	}
	c := parseCommit(string(content))
	c.ID = id
	return c, nil
}

func parseCommit(text string) (c Commit) {
	header, message, _ := strings.Cut(text, "\n\n")
	for line := range strings.SplitSeq(header, "\n") {
		field, value, _ := strings.Cut(line, " ")
		switch field {
		case "tree":
			c.tree = plumbing.NewHash(value)
		case "parent":
			c.Parents = append(c.Parents, ID(strings.Clone(value))) // a history must not hold on to all messages
		}
	}
	subject, _, _ := strings.Cut(strings.TrimSpace(message), "\n\n")
	c.Subject = strings.Join(strings.Fields(subject), " ")
	return c
}

// History is a commit with its ancestors. It is complete unless Shallow or Limited is set.
type History struct {
	Commits []ID // the commit itself, then its ancestors, the nearest first. Dates play no part
	Roots   []ID // those of Commits that have no parent. All complete clones of a repository agree on them
	Shallow bool // the repository lacks some of Commits, and so their parents. Even a clone of depth 1 knows the IDs of HEAD's parents
	Limited bool // there are more ancestors than the limit allowed
}

// Complete reports whether the history has all ancestors.
func (h History) Complete() bool { return !h.Shallow && !h.Limited }

// History returns the history of a commit, such as that of Head, with at most limit commits. It is empty for an empty ID.
func (in *Checkout) History(of ID, limit int) (h History, err error) {
	seen := map[ID]bool{"": true}
	add := func(id ID) {
		switch {
		case seen[id]:
		case len(h.Commits) >= limit:
			h.Limited = true
		default:
			seen[id] = true
			h.Commits = append(h.Commits, id)
		}
	}
	add(of)
	for next := 0; next < len(h.Commits); next++ {
		c, err := in.commit(h.Commits[next])
		if errors.Is(err, errMissing) {
			h.Shallow = true
			continue
		}
		if err != nil {
			return History{}, err
		}
		if len(c.Parents) == 0 {
			h.Roots = append(h.Roots, c.ID)
		}
		for _, parent := range c.Parents {
			add(parent)
		}
	}
	return h, nil
}

// Origin returns a hash of where the checkout was cloned from, or "" if it has no remote "origin". The protocol, port and credentials
// do not count. It lets shallow clones, which lack History.Roots, recognize each other. Equal origins mean one repository, but different
// ones prove nothing: a repository can be renamed, mirrored or forked.
func (in *Checkout) Origin() string {
	address := in.config.Section("remote").Subsection("origin").Option("url")
	if address == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(placeOf(address)))
	return hex.EncodeToString(sum[:16])
}

// placeOf returns the host and path of a remote, which is a URL, USER@HOST:PATH, or a directory.
func placeOf(address string) string {
	host, path := "", address
	u, err := url.Parse(address)
	switch {
	case err == nil && strings.Contains(address, "://"):
		host, path = u.Hostname(), u.Path
	case strings.Contains(address, ":"):
		afterUser := address[strings.LastIndex(address, "@")+1:]
		host, path, _ = strings.Cut(afterUser, ":")
	}
	path = strings.TrimSuffix(strings.TrimRight(path, "/"), ".git")
	return strings.TrimSuffix(strings.ToLower(host)+"/"+strings.Trim(path, "/"), "/")
}
