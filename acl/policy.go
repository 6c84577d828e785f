package acl

import (
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// Policy judges. Compile makes it from the text in force. It never changes, is safe for concurrent use, and denies
// everything when it is nil.
type Policy struct {
	file    *File
	texts   []*File // whose revoke lines count
	hash    [32]byte
	guests  []Guest
	absent  []record.PublicKey // see Absent
	judge   [32]byte
	sys     record.Tag // of /.sys, which the prefix / does not cover
	root    node       // of the prefix /
	byTag   map[record.Tag]*node
	byPath  map[string]*node
	keys    map[record.PublicKey]*principal
	names   map[string]*principal // aliases, and names in certificates
	groups  map[string]uint32     // their numbers
	known   map[record.PublicKey]bool
	revoked map[record.PublicKey]bool
	keeps   keepIndex
	members []record.PublicKey // ascending

	reviewed map[record.PublicKey][]keepIndex // in place of keeps, for keys that only some sides of a fork revoke

	// permanent has the result of InvitesPermanently, which an agent calls every second.
	permanent struct {
		once   sync.Once
		exists bool
	}
}

// forever is the time up to which writes of a key count that is not retired.
const forever = math.MaxInt64

// wholeWrite stands in keeps for all slots of a write. No slot has it: a write has at most 1,024.
const wholeWrite = 0xffff

// principal is somebody whom rules name: an identity, or a name in certificates of API clients.
type principal struct {
	alias    string
	key      record.PublicKey
	number   uint32
	groups   []uint32 // ascending
	identity bool     // * stands for it
	member   bool
	revoked  bool
	until    int64 // Unix milliseconds up to which its writes are judged by the rules; forever unless retired
}

// live reports whether the rules give rights for what is done now.
func (w *principal) live() bool { return w != nil && !w.revoked && w.until == forever }

// trusted reports whether the rules judge a version by this author.
func (w *principal) trusted(v record.Version) bool {
	return w != nil && !w.revoked && v.HLC.Milli() <= w.until
}

// node is what the rules of one prefix grant. A node stands at one depth only, so that a slot cannot get rights by
// carrying the tag of a prefix in another place.
type node struct {
	path        string
	depth       int
	read, write grants
	everyMember bool // read has all members: most often so where it matters, and spares asking for each
}

// grants is a set of principals. Groups and * stay what they are, so that a policy of many rules for many identities
// stays small.
type grants struct {
	all    bool
	groups []uint32 // ascending
	single []uint32 // ascending
}

func (g *grants) has(w *principal) bool {
	if g.all && w.identity {
		return true
	}
	if _, ok := slices.BinarySearch(g.single, w.number); ok {
		return true
	}
	few, many := w.groups, g.groups
	if len(few) > len(many) {
		few, many = many, few
	}
	for _, n := range few {
		if _, ok := slices.BinarySearch(many, n); ok {
			return true
		}
	}
	return false
}

func (n *node) allows(w *principal, op Op) bool {
	if op == Read {
		return n.read.has(w)
	}
	return n.write.has(w)
}

// may judges by the rules alone: whether w has op, Read or Write, at a place with these tags.
func (p *Policy) may(w *principal, tags []record.Tag, op Op) bool {
	if len(tags) == 0 || record.IsSighting(tags) || erasure.IsItem(tags) {
		return false
	}
	if tags[0] != p.sys && p.root.allows(w, op) {
		return true
	}
	for i := range tags {
		if n := p.byTag[tags[i]]; n != nil && n.depth == i+1 && n.allows(w, op) {
			return true
		}
	}
	return false
}

// mayPath is may for a place with a name. "/" is the place of the rules for everything; what is no path is nobody's.
func (p *Policy) mayPath(w *principal, path string, op Op) bool {
	if path == "/" {
		return p.root.allows(w, op)
	}
	if len(path) > record.MaxPath || path == "" || path[0] != '/' || !cleanSegments(path) {
		return false
	}
	if !record.Reserved(path) && p.root.allows(w, op) {
		return true
	}
	for end, depth := 1, 1; end <= len(path); end++ {
		if end < len(path) && path[end] != '/' {
			continue
		}
		if n := p.byPath[path[:end]]; n != nil && n.depth == depth && n.allows(w, op) {
			return true
		}
		depth++
	}
	return false
}

// cleanSegments refuses the segments that change what a path means to those who resolve it. Paths are checked where
// they come in; this is the second lock.
func cleanSegments(path string) bool {
	for rest, more := path[1:], true; more; {
		var s string
		s, rest, more = strings.Cut(rest, "/")
		if s == "" || s == "." || s == ".." {
			return false
		}
	}
	return true
}

// none stands for no policy.
var none = &Policy{file: &File{}}

func (p *Policy) orNone() *Policy {
	if p == nil {
		return none
	}
	return p
}

func (p *Policy) principal(k record.PublicKey) *principal { return p.orNone().keys[k] }

// MayRead reports whether k may be sent the entry of a slot with these tags.
func (p *Policy) MayRead(k record.PublicKey, tags []record.Tag) bool {
	w := p.principal(k)
	return w.live() && p.may(w, tags, Read)
}

// MayWrite reports whether k may write now to the path with these tags. For writes of the past ask Allowed.
func (p *Policy) MayWrite(k record.PublicKey, tags []record.Tag) bool {
	w := p.principal(k)
	return w.live() && p.may(w, tags, Write)
}

// MayReadPath is MayRead for a path, which must be valid. For "/" it reports whether k may read everything but /.sys.
func (p *Policy) MayReadPath(k record.PublicKey, path string) bool {
	w := p.principal(k)
	return w.live() && p.mayPath(w, path, Read)
}

// MayWritePath is MayWrite for a path, as MayReadPath.
func (p *Policy) MayWritePath(k record.PublicKey, path string) bool {
	w := p.principal(k)
	return w.live() && p.mayPath(w, path, Write)
}

// MaySubjectRead reports whether an API client whose certificate bears the name subject, "cn:NAME" or "spiffe://...", may
// read path. Such names have the rights that rules give them by name; * and groups are for identities.
func (p *Policy) MaySubjectRead(subject, path string) bool {
	w := p.orNone().names[subject]
	return w != nil && !w.identity && p.mayPath(w, path, Read)
}

// Allowed reports whether a slot counts: v is its version, tags are its tags, author signed its write. The rules must let
// the author write there, and no revoke or retired line may void the version; or a keep line names it, which an admin
// signed after a look at it, so that neither rules nor revocations matter.
func (p *Policy) Allowed(author record.PublicKey, tags []record.Tag, v record.Version) bool {
	w := p.principal(author)
	if w.trusted(v) && p.may(w, tags, Write) {
		return true
	}
	return p.kept(author, v)
}

// Trusts reports whether a file may have a version until its successor goes live, even if no rule allows it. That holds if its author is
// an identity that is not revoked, and was not retired at its date; or if the author's values were kept when it was put out.
func (p *Policy) Trusts(author record.PublicKey, v record.Version) bool {
	w := p.principal(author)
	if w == nil {
		return p.orNone().file.Kept(author)
	}
	return w.trusted(v)
}

// Prefixes yields the prefixes other than "/" that have rules, in any order. Rights differ between a path and the one above it only
// there.
func (p *Policy) Prefixes() iter.Seq[string] { return maps.Keys(p.orNone().byPath) }

// SameReads reports whether a and b may read the same. It looks at every rule, so it is for now and then.
func (p *Policy) SameReads(a, b record.PublicKey) bool {
	v, w := p.principal(a), p.principal(b)
	if !v.live() || !w.live() {
		return v.live() == w.live()
	}
	all := p.root.read.has(v)
	if all != p.root.read.has(w) {
		return false
	}
	for path, n := range p.byPath {
		if all && !record.Reserved(path) {
			continue // both have it by the rule for everything
		}
		if n.read.has(v) != n.read.has(w) {
			return false
		}
	}
	return true
}

func (p *Policy) kept(author record.PublicKey, v record.Version) bool {
	if sides, disputed := p.orNone().reviewed[author]; disputed {
		return slices.ContainsFunc(sides, func(keeps keepIndex) bool { return keeps.has(v) })
	}
	return p.orNone().keeps.has(v)
}

// keepIndex is a set of kept versions.
type keepIndex map[record.Version]bool

func indexKeeps(lines []Keep) keepIndex {
	keeps := make(keepIndex, len(lines))
	for _, k := range lines {
		v := k.Version
		if k.Whole {
			v.Index = wholeWrite
		}
		keeps[v] = true
	}
	return keeps
}

func (keeps keepIndex) has(v record.Version) bool {
	whole := v
	whole.Index = wholeWrite
	return len(keeps) > 0 && (keeps[v] || keeps[whole])
}

// MembersMayRead reports whether every member may be sent the entry of a slot with these tags; false if there is none.
// It is slower than the others, by the number of members, where only several rules together let all of them read.
func (p *Policy) MembersMayRead(tags []record.Tag) bool {
	if len(p.orNone().members) == 0 || len(tags) == 0 {
		return false
	}
	if tags[0] != p.sys && p.root.everyMember {
		return true
	}
	for i := range tags {
		if n := p.byTag[tags[i]]; n != nil && n.depth == i+1 && n.everyMember {
			return true
		}
	}
	for _, k := range p.members {
		if !p.MayRead(k, tags) {
			return false
		}
	}
	return true
}

// Member reports whether k may replicate.
func (p *Policy) Member(k record.PublicKey) bool {
	w := p.principal(k)
	return w != nil && w.member
}

// Members returns all identities that may replicate, in ascending order. The slice is the caller's.
func (p *Policy) Members() []record.PublicKey { return slices.Clone(p.orNone().members) }

// MemberCount returns the length of Members, without a copy of them.
func (p *Policy) MemberCount() int { return len(p.orNone().members) }

// Known reports whether the policy names k at all: as an identity, or as former, retired or revoked.
func (p *Policy) Known(k record.PublicKey) bool { return p.orNone().known[k] }

// Live reports whether k is an identity that can have rights now: neither revoked nor retired.
func (p *Policy) Live(k record.PublicKey) bool { return p.principal(k).live() }

// LosesPlace reports whether k is live, and next puts it out, renames it, or takes it out of a group.
func (p *Policy) LosesPlace(k record.PublicKey, next *Policy) bool {
	was, is := p.principal(k), next.principal(k)
	if !was.live() || !is.live() {
		return was.live()
	}
	for name, number := range p.groups {
		then, exists := next.groups[name]
		if slices.Contains(was.groups, number) && !(exists && slices.Contains(is.groups, then)) {
			return true
		}
	}
	return was.alias != is.alias
}

// Revoked reports whether any text revokes k.
func (p *Policy) Revoked(k record.PublicKey) bool { return p.orNone().revoked[k] }

// Alias returns the name of k, empty if no identity line names it. A retired key keeps its name; for a revoked one, see AuthorName.
func (p *Policy) Alias(k record.PublicKey) string {
	if w := p.principal(k); w != nil {
		return w.alias
	}
	return ""
}

// KeyOf returns the key of an alias.
func (p *Policy) KeyOf(alias string) (record.PublicKey, bool) {
	w := p.orNone().names[alias]
	if w == nil || !w.identity || LooksLikeKey(alias) { // see CheckAlias
		return record.PublicKey{}, false
	}
	return w.key, true
}

// Serial returns the serial of the text in force, 0 if there is none.
func (p *Policy) Serial() uint64 { return p.orNone().file.Serial }

// Hash returns the SHA-256 of the text in force, zero if there is none.
func (p *Policy) Hash() [32]byte { return p.orNone().hash }

// Format returns the highest block format that may be written: 1 unless the text says otherwise, 0 without a text.
func (p *Policy) Format() uint32 {
	if p == nil {
		return 0
	}
	return max(p.file.Format, 1)
}

// File returns the parsed text in force, nil if there is none. It must not be changed.
func (p *Policy) File() *File {
	if p == nil {
		return nil
	}
	return p.file
}
