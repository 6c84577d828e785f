//go:build linux && !client

package datacmd

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"filippo.io/age"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/backup"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/sys/ioerr"
)

// This file protects the earlier backup, which a new one is about to replace.

// checkReplaces returns an error if the earlier file may have values that the new backup should have, too.
func checkReplaces(name string, last *apiv1.BackupResponse, ended error) error {
	switch {
	case last.GetMissingEntries() > 0 && hasContent(name):
		return lackingError(last, ended, name+" is unchanged")
	case last.GetEntries() == 0 && mayHoldValues(name):
		hint := "if all values were deleted on purpose, add --partial, or choose another file"
		if last.GetNarrow() {
			hint = "this host may read " + coveredBy(last.GetReadablePrefixes()) + ": back up on " + fullReader(last.GetFullReaders()) +
				"; --partial replaces the file"
		}
		return api.Errorf("partly", "this host has no values, and the earlier backup may be their only copy; %s is unchanged", name).WithHint("%s", hint)
	}
	return nil
}

// lackingError returns the error for values that have not arrived. The error that ended the stream may name some of them.
func lackingError(last *apiv1.BackupResponse, ended error, outcome string) error {
	what := "the newest version of " + api.Counted(last.GetMissingEntries(), "path") + " has not arrived at this host"
	if api.CodeOf(ended) == api.CodeNotArrived {
		what = api.ErrorOf(ended).Message
	}
	return api.Errorf("partly", "%s; %s", what, outcome).
		WithHint("%s\n--partial accepts this one backup without them", api.LackingHint)
}

func hasContent(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Size() > 0
}

// mayHoldValues reports whether a file is a backup with values, or cannot be examined.
func mayHoldValues(name string) bool {
	if !userfile.IsRegular(name) {
		return false
	}
	file, err := os.Open(name)
	if err != nil {
		return true
	}
	defer file.Close() //nolint:errcheck // read only
	content, encrypted := sniffEncrypted(file)
	if encrypted {
		return !markedEmpty(content)
	}
	b, err := backup.Open(content)
	if err != nil {
		return false
	}
	defer b.Close()
	return b.Head.Entries > 0
}

// emptyMark is a line in the header of an encrypted backup without values. The host has no key for its own backups, and could not tell
// otherwise that the next empty one may replace it. age ignores such a line; the size of the file tells as much.
type emptyMark struct{ found bool }

const (
	emptyStanza    = "syncagent-empty"
	maxMarkedEmpty = 16 << 20 // bytes of a backup that are kept in memory until its header is written; a larger one gets no mark
)

// markingEmpty is a recipient that adds the mark to its own lines. As a recipient by itself, the mark would count as a classic one,
// which age does not accept beside a post-quantum one.
type markingEmpty struct{ age.Recipient }

// WrapWithLabels implements age.RecipientWithLabels.
func (m markingEmpty) WrapWithLabels(fileKey []byte) (header []*age.Stanza, labels []string, err error) {
	if labelled, ok := m.Recipient.(age.RecipientWithLabels); ok {
		header, labels, err = labelled.WrapWithLabels(fileKey)
	} else {
		header, err = m.Wrap(fileKey)
	}
	return append(header, &age.Stanza{Type: emptyStanza}), labels, err
}

// Unwrap implements age.Identity. It only looks for the mark.
func (m *emptyMark) Unwrap(header []*age.Stanza) ([]byte, error) {
	m.found = slices.ContainsFunc(header, func(s *age.Stanza) bool { return s.Type == emptyStanza })
	return nil, age.ErrIncorrectIdentity
}

func markedEmpty(encrypted io.Reader) bool {
	var mark emptyMark
	_, _ = age.Decrypt(encrypted, &mark) // it always fails
	return mark.found
}

// keepBeforeDamage gives a second name to the backup that a damaged one is about to replace: it may have the only copy of what is
// damaged. A file of that name stays, or the second incomplete backup would undo this.
func keepBeforeDamage(env *cli.Env, name string) {
	if info, err := os.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return
	}
	kept := name + ".before-damage"
	if err := os.Link(name, kept); err != nil && !errors.Is(err, fs.ErrExist) {
		env.Note("warning: the earlier backup could not be kept as %s: %v", kept, ioerr.Reason(err))
		return
	}
	env.Note("an earlier backup is kept as %s: it may have what this one lacks", kept)
}

// keepBeforeLoss gives a second name to the backup that is about to be replaced by one without some lost versions. The name comes from
// the newest of them, so each loss keeps one file.
func keepBeforeLoss(env *cli.Env, name string, last *apiv1.BackupResponse) error {
	if !hasContent(name) || recordsLoss(name, last) {
		return nil
	}
	earlier, err := filepath.EvalSymlinks(name)
	if err != nil {
		return api.Errorf("file", "read %s: %w", name, ioerr.Reason(err))
	}
	kept := earlier + ".before-loss-" + time.UnixMilli(last.GetLostWrittenMs()).UTC().Format("20060102T150405Z")
	if hasContent(kept) {
		return nil
	}
	err = os.Link(earlier, kept)
	if err != nil { // some file systems have no hard links
		err = os.Rename(earlier, kept)
	}
	if err != nil {
		return api.Errorf("file", "keep the earlier backup as %s: %w", kept, ioerr.Reason(err)).
			WithHint("it may have values that are lost, so it is unchanged; back up to another file")
	}
	env.Note("an earlier backup is kept as %s: it may have what this one lacks", kept)
	return nil
}

// recordsLoss reports whether a backup is known to lack the same lost versions as a new one. An encrypted one does not tell.
func recordsLoss(name string, last *apiv1.BackupResponse) bool {
	file, err := os.Open(name)
	if err != nil {
		return false
	}
	defer file.Close() //nolint:errcheck // read only
	b, err := backup.Open(file)
	if err != nil {
		return false
	}
	defer b.Close()
	c := b.Head.Coverage
	return c != nil && c.Lost >= last.GetLostPaths() && c.LostWritten >= last.GetLostWrittenMs()
}
