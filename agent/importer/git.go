package importer

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/record"
	"syncagent/internal/text/lfs"
	"syncagent/internal/text/shell"
)

// Where a checkout or an archive is not what the commit has, the import leaves the place out like a link. So the store keeps its
// values, and a deploy is refused.

var errLocalCRLF = errors.New("it has CRLF line ends in this checkout, but not in git")

// whyNotTheFile returns an error if a file does not have the content that its commit means. Small is nil for a large file. Files of an
// export never count, because the store really had that content.
func (i *Importer) whyNotTheFile(ctx context.Context, path string, v *convert.Value, small []byte) error {
	mayHaveCRLF := small == nil || bytes.Contains(small, []byte("\r\n"))
	switch {
	case v.File == 0, v.Exported:
		return nil
	case lfs.IsPointer(small):
		return lfs.ErrPointer
	case v.Encrypted && (i.FollowsGit || i.mayHavePlaintext(ctx, path)):
		return convert.ErrEncrypted
	case i.FollowsGit && mayHaveCRLF && i.Git.HasLocalCRLF(v.OnDisk):
		return errLocalCRLF
	}
	return nil
}

// mayHavePlaintext reports whether ciphertext could replace a value that is none. Otherwise a job may mean to copy a locked checkout.
func (i *Importer) mayHavePlaintext(ctx context.Context, path string) bool {
	ctx, cancel := context.WithTimeout(ctx, i.Timeout)
	defer cancel()
	_, content, err := i.Agent.Open(ctx, path)
	if err != nil {
		return api.CodeOf(err) != api.CodeNotFound
	}
	defer content.Close() //nolint:errcheck // read only
	return !convert.IsEncrypted(content)
}

// takePlace leaves out a place (see convert.Value.IsPlace), unless the import would select none of its files. Where nothing proves that
// the user misses files, the place is unseen: it counts only if --delete would remove a value there.
func (i *Importer) takePlace(v *convert.Value) error {
	is := func(why error) bool { return errors.Is(v.LeftOut, why) }
	switch {
	case i.own.Skips("/" + v.Name), strings.Contains("/"+v.Name, "/.syncagent"):
		return nil
	case is(convert.ErrSubmodule) && (i.filter.SkipsDir(v.Name) || i.filter.ExcludesAllIn(v.Name) || i.filter.LeavesOut(v.Name, true)):
		return nil
	case is(convert.ErrEmptyDir), is(convert.ErrAbsentSubmodule), is(convert.ErrSparse) && !i.FollowsGit:
		i.noteUnseen(v)
		return nil
	}
	return i.skip(record.Join(i.prefix, v.Name), v.Name, v.LeftOut)
}

// unlikeCommit collects the paths that were left out for the reasons of this file, by what the user can do about them.
type unlikeCommit struct {
	lacking batch.Named // the input lacks their content
	empty   batch.Named // directories
	ignored batch.Named
	crlf    bool
}

func (u *unlikeCommit) add(path string, why error) {
	is := func(reason error) bool { return errors.Is(why, reason) }
	switch {
	case slices.ContainsFunc([]error{convert.ErrSubmodule, lfs.ErrPointer, convert.ErrEncrypted, convert.ErrSparse}, is):
		u.lacking.Add(path)
	case is(convert.ErrEmptyDir):
		u.empty.Add(path)
	case is(convert.ErrIgnored):
		u.ignored.Add(path)
	case is(errLocalCRLF):
		u.crlf = true
	}
}

// LeftOutUnfetched reports whether the import has left out something whose content git has, but the input lacks.
func (i *Importer) LeftOutUnfetched() bool { return i.unlike.lacking.Count > 0 }

// gitHints returns the lines that say what to do about unlikeCommit. Each begins with a line break. Only a deploy file can have ignored
// files or CRLF, so those lines name its settings.
func (i *Importer) gitHints() (hints string) {
	for _, path := range i.unlike.empty.First {
		quotedWords := shell.Quote(path) + i.Flags.Agent
		hints += "\nto delete what is stored below " + path + ", remove the empty directory, or run `syncagent rm -r " + quotedWords + "`"
	}
	for _, path := range slices.Concat(i.unlike.empty.First, i.unlike.lacking.First) {
		hints += "\nto keep what is stored at " + path + " on purpose, add --exclude " + i.quotedPattern(path)
	}
	for _, path := range i.unlike.ignored.First {
		pattern := i.quotedPattern(path)
		how := "add to include: " + pattern
		if len(i.Include) == 0 {
			how = "set include: ['**', " + pattern + "]"
		}
		hints += "\nto leave out " + path + ", move its file away, or add to exclude: " + pattern + "\nto deploy it on purpose, " + how
	}
	if i.unlike.crlf {
		hints += "\nuse a checkout from `git clone -c core.autocrlf=false -c core.eol=lf`; if hosts need CRLF, commit eol=crlf in .gitattributes"
	}
	return hints
}
