package convert

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/ioerr"
)

// expiryList is the name of the file in which an export lists the files beside it that expire. Unlike an extended attribute, it survives
// `cp -r`, `rsync -a`, git and plain tar. Each directory has its own, so that a subdirectory can be copied or imported alone.
const expiryList = ".syncagent-expires"

// maxExpiryList bounds a list, in bytes. It has room for a million files.
const maxExpiryList = 256 << 20

// listedExpiry is one line of a list.
type listedExpiry struct {
	Name    string `json:"name"`
	Expires string `json:"expires"` // empty: never
	SHA256  string `json:"sha256"`  // of the exported content, in hex
}

// ExpiryLists has the lists that were found in an input, by the name of each listed file in that input.
type ExpiryLists map[string]listedExpiry

// add reads the list of a directory.
func (l ExpiryLists) add(dir string, list io.Reader) error {
	lines := json.NewDecoder(io.LimitReader(list, maxExpiryList))
	lines.DisallowUnknownFields()
	for {
		var line listedExpiry
		err := lines.Decode(&line)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errorf("%s is no valid list of expiries: correct it, or export again", path.Join(dir, expiryList))
		}
		l[path.Join(dir, path.Base(line.Name))] = line
	}
}

const editList = `in the file ` + expiryList + ` beside it, set "expires" to a later time, or to "" for never`

var (
	errEditedExpired = errors.New("it has changed since its export, but its expiry has passed; " + editList)
	errListedExpired = errors.New("its listed expiry has passed, but the list may be older than the file; remove the file, or " + editList)

	// ErrListedPermanent is why a value with OnlyListed may not replace one that never expires.
	ErrListedPermanent = errors.New("its value never expires, but the file " + expiryList + " beside it has an expiry, perhaps from an earlier export; " +
		`set "expires" to "" there, or first give the value a TTL`)
)

// apply gives a file its listed expiry, in place of that of its attribute. An expired file is left out with a mere remark only if nobody
// can miss it: its attribute agrees with the list, and it has not been edited.
func (l ExpiryLists) apply(v *Value) {
	line, listed := l[v.Name]
	if !listed || v.LeftOut != nil {
		return
	}
	own := v.Expires
	v.Expires = time.Time{}
	v.Remark = Remark{}
	v.setExpiry(line.Expires)
	v.OnlyListed = !v.Expires.IsZero() && !v.Expires.Equal(own)
	if v.Remark != Expired {
		return
	}
	if v.OnlyListed {
		v.LeftOut = errListedExpired
	} else if v.Content != nil {
		v.LeftOut = line.checkUnedited(v.Content)
	}
	if v.LeftOut != nil {
		v.Remark = Remark{}
	}
}

func (line listedExpiry) checkUnedited(content io.Reader) error {
	sum := sha256.New()
	if _, err := io.Copy(sum, content); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != line.SHA256 {
		return errEditedExpired
	}
	return nil
}

// inArchive returns fn for the members of an archive. It takes the lists out, and applies those that it has seen so far.
func (l ExpiryLists) inArchive(fn func(*Value) error) func(*Value) error {
	return func(v *Value) error {
		if path.Base(v.Name) == expiryList && v.Content != nil {
			return l.add(path.Dir(v.Name), v.Content)
		}
		l.apply(v)
		return fn(v)
	}
}

// expiriesIn reads the list of a directory, if it has one.
func expiriesIn(t tree, dir string) (ExpiryLists, error) {
	name := path.Join(dir, expiryList)
	f, _, err := openRegular(t, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot tell whether it expires: %s: %w", name, ioerr.Reason(err))
	}
	defer f.Close() //nolint:errcheck // read only
	lists := ExpiryLists{}
	return lists, lists.add(dir, f)
}

// newLists has the lists that an export has yet to write, by their names.
type newLists map[string]*newList

type newList struct {
	text    bytes.Buffer
	mode    fs.FileMode // it lets only those read who may read all listed files, since a hash can give a weak secret away
	written time.Time   // that of its first value, so that the same values give the same archive
}

var errListName = UnfitError("an export needs this name for the expiries")

// noting passes the content of a file to write, and notes the file if its value expires.
func (l newLists) noting(name string, e *apiv1.Entry, mode fs.FileMode, content io.Reader, write func(io.Reader) error) error {
	if path.Base(name) == expiryList {
		return errListName
	}
	if e.GetExpires() == nil {
		return write(content)
	}
	sum := sha256.New()
	if err := write(io.TeeReader(content, sum)); err != nil {
		return err
	}
	at := path.Join(path.Dir(name), expiryList)
	if l[at] == nil {
		l[at] = &newList{mode: 0o644, written: writtenAt(e)}
	}
	l[at].mode &= mode | 0o600
	return json.NewEncoder(&l[at].text).Encode(listedExpiry{path.Base(name), expiryOf(e), hex.EncodeToString(sum.Sum(nil))})
}

// writeAll passes each list to write, in the order of their names.
func (l newLists) writeAll(write func(name string, list *newList) error) error {
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if err := write(name, l[name]); err != nil {
			return err
		}
	}
	return nil
}
