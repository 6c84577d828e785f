package importer

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/record"
	"syncagent/internal/unary"
)

// putLarge writes a file over 256 KiB by itself, ahead of the small files that wait, so that these stay in one write. A file over the
// agent's limit is left out. If the store may have the same content, the file is compared first. A stream can be read only once: it is
// compared while it is sent, and the upload is cancelled at its end. A file of a directory stays pending until the next change or the end
// of the import, since its write has to say whether it is the last one.
func (i *Importer) putLarge(ctx context.Context, path string, v *convert.Value, value io.Reader) error {
	if i.collects {
		return api.Errorf(api.CodeTooLarge, "%s: files of a rollout have at most %d bytes", v.Name, record.MaxInlineValue).
			WithHint("`syncagent put` writes larger ones, for all hosts at once")
	}
	i.bytes -= len(i.waits[path].content)
	delete(i.waits, path)                                 // of two values for one path the later counts
	inOrder := i.Differ != nil || (i.DryRun && !i.stream) // the other dry runs need the waiting contents for hard links
	if inOrder {
		if err := i.compareBatch(ctx); err != nil {
			return err
		}
	}
	have, err := i.ask(ctx, []string{path})
	if err != nil {
		return err
	}
	if left, err := i.withoutRegistered(ctx, []string{path}, have); len(left) == 0 {
		return err
	}
	if endsPermanent(v, have[path]) {
		return i.skip(path, v.Name, convert.ErrListedPermanent)
	}
	// A host with a higher limit may have stored the same content, which is no reason to fail.
	if size := i.excessSize(ctx, path, v); size > 0 && (have[path] == shown{} || size > record.MaxValue) {
		return i.refuseUnread(path, v, have[path], size)
	}
	hasKey, searched := i.largeKeys[path]
	if !searched && !v.Chosen {
		hasKey, err = batch.HasKey(nil, value)
	}
	if err != nil {
		return i.unreadable(path, v, err)
	}
	modes, err := i.decideModes(ctx, map[string]incoming{path: {Value: v, hasKey: hasKey}}, have)
	if err != nil {
		return err
	}
	old, put, content := have[path], &apiv1.PutRequest{Path: path}, value
	if i.rehearsal != nil {
		return i.rehearseLarge(ctx, &largePut{put: put, value: v, old: old, mode: modes[path]}, value)
	}
	file, again := value.(io.Seeker)
	l := &largePut{put: put, value: v, old: old, mode: modes[path]}
	if i.DryRun {
		value, l.size = measured(value)
		content = value
	}
	next := after(put, v, old, old.sum, modes[path])
	if i.Differ != nil {
		i.noteMode(v, modes[path])
		differs, err := i.diffPut(ctx, put, v, value)
		if err == nil && differs {
			err = i.checkSize(ctx, l)
		}
		switch {
		case api.CodeOf(err) == api.CodeTooLarge:
			return i.skip(path, v.Name, err)
		case differs:
			i.report.Written++
		default:
			i.report.Unchanged++
		}
		return err
	}
	if next == old && old != (shown{}) {
		content = &unlessSame{Reader: value, sum: old.sum}
		if again || i.DryRun {
			_, err = io.Copy(io.Discard, content)
			content = value
		}
		if err == nil && again {
			_, err = file.Seek(0, io.SeekStart)
		}
		if err != nil && !errors.Is(err, errUnchanged) {
			return i.unreadable(path, v, err)
		}
	}
	if errors.Is(err, errUnchanged) {
		i.keep(put, v, old, modes[path])
		return nil
	}
	if err := i.sendPending(ctx, false); err != nil {
		return err
	}
	if !i.DryRun {
		l.file = duplicate(content)
	}
	if l.file == nil {
		return i.sendLarge(ctx, l, content, false)
	}
	i.pending = l
	return nil
}

// largePut is the write of a value over 256 KiB.
type largePut struct {
	put   *apiv1.PutRequest
	value *convert.Value
	old   shown
	mode  *batch.ModeChange
	file  *os.File     // its content, while it is pending
	size  func() int64 // only in a dry run; see measured
}

// measured returns a reader of content, and a function that returns its size. That reads a stream to its end.
func measured(content io.Reader) (io.Reader, func() int64) {
	if file, seeks := content.(io.Seeker); seeks {
		return content, func() int64 {
			size, _ := file.Seek(0, io.SeekEnd) // without a size, the real run decides
			return size
		}
	}
	rest := &io.LimitedReader{R: content, N: math.MaxInt64}
	return rest, func() int64 {
		_, _ = io.Copy(io.Discard, rest) // the input reports the error when it goes on
		return math.MaxInt64 - rest.N
	}
}

// checkSize tells a dry run whether the agent would leave a value out for its size.
func (i *Importer) checkSize(ctx context.Context, l *largePut) error {
	agent, err := unary.Call(ctx, i.Timeout, i.Agent.KV.Clock, &apiv1.ClockRequest{Paths: []string{l.put.GetPath()}})
	if limit := agent.GetValueLimit(); limit > 0 && l.size() > limit {
		return errOverLimit(limit)
	}
	return err
}

func errOverLimit(limit int64) error {
	return api.Errorf(api.CodeTooLarge, "it is larger than limits.value of the agent, which is %d bytes", limit)
}

// excessSize returns the size of a file on disk that the agent would not take; otherwise, or if that is not known, 0.
func (i *Importer) excessSize(ctx context.Context, path string, v *convert.Value) int64 {
	f, onDisk := v.Content.(*os.File)
	if !onDisk {
		return 0
	}
	info, err := f.Stat()
	if err != nil || info.Size() <= record.MaxInlineValue {
		return 0
	}
	if i.valueLimit == 0 {
		agent, _ := unary.Call(ctx, i.Timeout, i.Agent.KV.Clock, &apiv1.ClockRequest{Paths: []string{path}}) // the write reports an error
		i.valueLimit = agent.GetValueLimit()
	}
	if i.valueLimit == 0 || info.Size() <= i.valueLimit {
		return 0
	}
	return info.Size()
}

// refuseUnread leaves out a file for its size, since reading it could take minutes. A rehearsal lists it, and refuses it at its end.
func (i *Importer) refuseUnread(path string, v *convert.Value, old shown, size int64) error {
	if i.rehearsal == nil {
		return i.skip(path, v.Name, errOverLimit(i.valueLimit))
	}
	i.report.Written++
	i.rehearsePut(&apiv1.PutRequest{Path: path}, v, old, shown{}, size)
	return nil
}

// duplicate returns a file that stays open after the input has closed content. It returns nil if content is no file, or on an error.
func duplicate(content io.Reader) *os.File {
	f, ok := content.(*os.File)
	if !ok {
		return nil
	}
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return os.NewFile(uintptr(fd), f.Name())
}

// sendPending writes the pending file, if there is one. Last says that no change follows.
func (i *Importer) sendPending(ctx context.Context, last bool) error {
	if i.pending == nil {
		return nil
	}
	defer i.dropPending()
	return i.sendLarge(ctx, i.pending, i.pending.file, last)
}

func (i *Importer) dropPending() {
	if i.pending != nil {
		_ = i.pending.file.Close() // it was only read
		i.pending = nil
	}
}

func (i *Importer) sendLarge(ctx context.Context, l *largePut, content io.Reader, last bool) (err error) {
	path := l.put.GetPath()
	i.Writer.Announce("put", path)
	var done *apiv1.WriteResponse
	if i.DryRun {
		err = i.checkSize(ctx, l)
		i.plannedLarge[path] = err == nil
	} else {
		done, err = i.Writer.PutLarge(ctx, l.put, content, last)
	}
	switch {
	case err == nil:
		i.report.Written++
		i.noteMode(l.value, l.mode)
		i.intendLarge(ctx, l.put, done.GetVersion())
	case errors.Is(err, errUnchanged):
		i.keep(l.put, l.value, l.old, l.mode)
		return nil
	case batch.ExpiredMeanwhile(l.put, err):
		i.addRemark(convert.Expired, l.value.Name)
		return nil
	case api.CodeOf(err) == api.CodeTooLarge:
		return i.skip(path, l.value.Name, api.ErrorOf(err))
	}
	return err
}

var errUnchanged = errors.New("the store shows it already")

// unlessSame reads a large value, and returns errUnchanged at its end if the store has the same value. The store identifies a large
// value by the hash of its chunk list, which is sum.
type unlessSame struct {
	io.Reader
	sum  [sha256.Size]byte
	list record.ChunkList
	rest []byte // unread part of a chunk
}

func (u *unlessSame) Read(p []byte) (int, error) {
	if len(u.rest) == 0 {
		var err error
		u.rest, err = record.ReadChunk(u.Reader)
		if err != nil {
			return 0, err
		}
		if len(u.rest) == 0 {
			if sha256.Sum256(u.list.Encode()) == u.sum {
				return 0, errUnchanged
			}
			return 0, io.EOF
		}
		u.list.Size += uint64(len(u.rest))
		u.list.Chunks = append(u.list.Chunks, record.ChunkID(u.rest))
	}
	n := copy(p, u.rest)
	u.rest = u.rest[n:]
	return n, nil
}
