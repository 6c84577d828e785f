//go:build linux && !client

package services

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	lru "github.com/hashicorp/golang-lru/v2"

	"syncagent/acl"
	"syncagent/internal/record"
)

var errNoMember = errors.New("the policy does not admit this host")

// trust decides what root believes. It starts from the configuration and the memory, which only root can write, and takes everything
// else by signatures.
type trust struct {
	memory
	network record.NetworkID
	admins  acl.Admins
	floor   uint64      // the serial of the policy when this host joined
	policy  *acl.Signed // nil: no present admin has signed the one in the memory
}

// newTrust continues from the memory with the pinned admins.
func newTrust(m memory, network record.NetworkID, pins acl.Admins, floor uint64) (*trust, error) {
	if m.Network != network.String() {
		return nil, errors.New("this host has not opted in for this network: run `syncagent services enable`")
	}
	admins, err := pins.Follow(acl.Handovers(m.Handovers))
	if err != nil {
		return nil, err
	}
	t := &trust{memory: m, network: network, admins: admins, floor: floor}
	if p, err := acl.ParseSigned(m.Policy); err == nil && admins.Signed(p) {
		t.policy = p
	}
	return t, nil
}

// takePolicy takes the policy that the agent shows, with its handovers. After an error the earlier one stays.
func (t *trust) takePolicy(signed []byte) error {
	p, err := acl.ParseSigned(signed)
	if err != nil {
		return errors.New("the agent's policy is invalid")
	}
	admins, err := t.admins.Accept(p)
	if err != nil {
		return fmt.Errorf("the agent's policy is not accepted: %w", err)
	}
	// What a replaced key has signed sets no limit: a thief could have used the highest serial.
	if p.Serial < t.floor || admins.Signed(t.policy) && acl.Effective([]*acl.Signed{p, t.policy}) != p {
		return fmt.Errorf("the agent's policy, of serial %d, is older than one that this host has had", p.Serial)
	}
	t.admins, t.policy = admins, p
	t.Policy, t.Handovers = signed, acl.WithHandovers(nil, admins.Followed())
	return nil
}

// groups returns the groups of this host, sorted. A host that the text does not name has those of its invitations. Which hosts the
// agent has seen counts for nothing.
func (t *trust) groups() (groups []string, err error) {
	if t.policy == nil {
		return nil, errors.New("this host has no policy that an admin has signed")
	}
	self, err := record.ParsePublicKey(t.Host)
	if err != nil {
		return nil, err
	}
	rights, admitted := acl.CompileFile(t.network, t.policy.File), false
	for _, h := range membersOf(t.policy.File, rights.Member) {
		if h.Key == self {
			groups, admitted = h.Groups, true
		}
	}
	for _, i := range t.policy.File.Invitations() {
		if !rights.Known(self) && !rights.Revoked(i.Key) && slices.Contains(t.Invitations, i.Key.String()) {
			groups, admitted = append(groups, i.Group), true
		}
	}
	if !admitted {
		return nil, errNoMember
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}

// name returns what {self} stands for on this host; empty: nothing yet. The name of an invited host is in no signed text, so it is taken
// from the agent's lines, but only if it ends in this host's key. It cannot be the name of another host then.
func (t *trust) name(guestLines string) string {
	self, err := record.ParsePublicKey(t.Host)
	if err != nil || t.policy == nil {
		return ""
	}
	if alias := t.policy.File.AliasOf(self); alias != "" {
		return alias
	}
	ending := strings.TrimPrefix(acl.GuestAlias("x", self), "x")
	for line := range strings.Lines(guestLines) {
		id, err := acl.ParseIdentity(line)
		if err == nil && id.Key == self && strings.HasSuffix(id.Alias, ending) {
			return id.Alias
		}
	}
	return ""
}

// accept verifies the copies of these groups in a directory. It returns the file and the groups that have a copy; nil if there is none,
// and none is missed. With restored, it also accepts what the mirror has brought back after a newer file failed: the file in force, and
// for a group that the host is entering no copy, or the one from its last time there.
func (t *trust) accept(dir string, groups []string, restored bool) (found *Signed, copied []string, err error) {
	var missing []string
	inForce := remembered(t.InForce)
	entering := func(group string) bool { return restored && !slices.Contains(t.InForceFor, group) }
	outdated := func(s *Signed) bool { return inForce != nil && s.Serial < inForce.Serial && t.verify(s) != nil }
	for _, group := range groups {
		s, err := readCopy(filepath.Join(dir, group))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, group)
			continue
		case err != nil:
		case entering(group) && outdated(s):
			continue
		case found != nil && !found.Same(s):
			err = errors.New("it differs from the copy for another group")
		case !restored || !s.Same(inForce):
			err = t.verify(s)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s is refused: %w", PathOf(group), err)
		}
		found, copied = s, append(copied, group)
	}
	for _, s := range []*Signed{found, inForce} {
		f, err := s.File()
		if err != nil {
			return nil, nil, err
		}
		for _, group := range missing {
			if slices.Contains(f.Groups(), group) && !entering(group) {
				return nil, nil, fmt.Errorf("%s is missing: somebody deleted it", PathOf(group))
			}
		}
	}
	if found != nil && t.verify(found) == nil {
		t.Newest = found.Encode()
	}
	return found, copied, nil
}

// verify returns an error unless a present admin has signed the file, and this host has seen no newer one.
func (t *trust) verify(s *Signed) error {
	if err := s.Verify(t.network, t.admins); err != nil {
		return err
	}
	newest := remembered(t.Newest)
	counts := newest != nil && newest.Verify(t.network, t.admins) == nil // as for policies, a replaced key's serial binds nobody
	if counts && s.Serial <= newest.Serial && !s.Same(newest) {
		return fmt.Errorf("it is older: its serial is %d, and this host has seen %d", s.Serial, newest.Serial)
	}
	return nil
}

func readCopy(name string) (*Signed, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	value, err := io.ReadAll(io.LimitReader(f, maxSigned+1))
	if err != nil {
		return nil, err
	}
	return ParseSigned(value)
}

// parsedFiles has the last files that were parsed, by their hash. The follower looks at one that waits several times a second.
var parsedFiles, _ = lru.New[[32]byte, File](4) // it fails only for a size below 1

// File returns the definitions, which callers share and must not change. A nil Signed has none.
func (s *Signed) File() (File, error) {
	if s == nil {
		return File{}, nil
	}
	hash := s.hash()
	if f, known := parsedFiles.Get(hash); known {
		return f, nil
	}
	f, err := Parse(fmt.Sprint("the services of serial ", s.Serial), s.Text)
	if err == nil {
		parsedFiles.Add(hash, f)
	}
	return f, err
}

// For is File.For. A nil Signed has none.
func (s *Signed) For(name string, groups []string) ([]Definition, error) {
	f, err := s.File()
	all, collision := f.For(name, groups)
	return all, cmp.Or(err, collision)
}
