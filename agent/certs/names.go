package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore"
)

const (
	// namesMissed is how long a name that a path has lost raises an alarm. It is less than half of the shortest history, so a
	// repaired certificate is still recognised as a repair for as long as it could be taken for a loss.
	namesMissed = 3 * 24 * time.Hour
	maxVersions = 32 // of one path; older ones are not looked at
	maxNamed    = 5  // names in a message
)

// namesOf returns the names that the certificates of a file are valid for, in lower case. A list of authorities has none.
func namesOf(certs []*x509.Certificate) (names []string) {
	for i, c := range certs {
		mayServe := i == 0 && (len(certs) == 1 || ofServer(c)) // alone, it may be a server's that signed itself
		if c.IsCA && !mayServe {
			continue
		}
		own := slices.Clone(c.DNSNames)
		for _, ip := range c.IPAddresses {
			own = append(own, ip.String())
		}
		common := c.Subject.CommonName
		if len(own) == 0 && common != "" && (isHost(common) || !c.IsCA) {
			own = []string{common}
		}
		for _, name := range own {
			names = append(names, strings.ToLower(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lacks returns the names that the file is not valid for.
func (f *File) lacks(names []string) []string {
	has := func(name string) bool {
		_, found := slices.BinarySearch(f.names, name)
		return found
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, parent, _ := strings.Cut(name, ".")
		return has(name) || has("*."+parent)
	})
}

// version is a value that a path has had.
type version struct {
	File
	written time.Time
}

// loss names what the certificate of a path is no longer valid for. The zero value is no loss.
type loss struct {
	names []string
	since time.Time
}

func (l loss) counts(now time.Time) bool { return len(l.names) > 0 && now.Sub(l.since) < namesMissed }

func (l loss) String() string {
	names := strings.Join(l.names[:min(len(l.names), maxNamed)], ", ")
	if more := len(l.names) - maxNamed; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return "it replaced a certificate for " + names + ", and is not valid there"
}

// lossOf compares the last of a path's versions, oldest first, with the last accepted one. A version is accepted if it loses no
// name, if it is written twice, or if it has stayed for namesMissed. So a repair is no loss of the wrong certificate's names.
func lossOf(versions []version) (l loss) {
	var accepted []string
	for i, v := range versions {
		if i > 0 {
			before := versions[i-1]
			if !l.counts(v.written) || before.sum == v.sum {
				accepted, l = before.names, loss{}
			}
		}
		if len(l.names) == 0 {
			l.since = v.written
		}
		l.names = v.lacks(accepted)
	}
	return l
}

// versionsOf returns the values that a path has had since it was last deleted, oldest first. They come from the history of
// the store, so a restart forgets no loss, and a host that was off sees the same as the others.
// Deleted says that the history has that delete, so nothing before these versions counts.
func versionsOf(s Store, n *crdtstore.Snapshot, path string) (versions []version, deleted bool, err error) {
	shown, visible, err := n.Shown(path)
	if err != nil || !visible {
		return nil, false, err
	}
	history, err := n.History(path, false)
	if err != nil {
		return nil, false, err
	}
	// Versions before the one that is shown are not due yet, or not allowed.
	history = history[max(0, slices.IndexFunc(history, func(i crdtstore.Item) bool { return i.Version == shown })):]
	for _, item := range history[:min(len(history), maxVersions)] {
		if item.Deleted {
			deleted = true
			break
		}
		if item.Size < 0 {
			continue
		}
		f, err := readVersion(s, n, item)
		if errors.Is(err, crdtstore.ErrNotFound) || errors.Is(err, crdtstore.ErrCorrupt) {
			continue
		}
		if err != nil {
			return nil, false, err
		}
		versions = append(versions, version{f, time.UnixMilli(item.Version.HLC.Milli())})
	}
	slices.Reverse(versions)
	return versions, deleted, nil
}

// readVersion reads an item of a history. Of a value over maxText it finds only the kind, by its beginning.
func readVersion(s Store, n *crdtstore.Snapshot, item crdtstore.Item) (File, error) {
	item, err := n.Version(item.Path, item.Version)
	if err != nil {
		return File{}, err
	}
	content := s.Content(&item)
	defer content.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(io.LimitReader(content, maxText))
	f, _ := Read(text)
	if item.Size > maxText {
		f = File{kind: f.kind}
	}
	return f, err
}
