package server

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"
	"github.com/klauspost/compress/zstd"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
)

// backupMessage is how many bytes of a backup travel in one message.
const backupMessage = 128 << 10

// maxPeersFile is how many bytes of known addresses go into a backup: those of a thousand hosts.
const maxPeersFile = 1 << 20

// Backup streams one state of the store, compressed, with all that this agent may read.
func (s *service) Backup(ctx context.Context, _ *connect.Request[apiv1.BackupRequest], stream *connect.ServerStream[apiv1.BackupResponse]) error {
	out := &backupStream{stream: stream}
	buffer := bufio.NewWriterSize(out, backupMessage)
	z, err := zstd.NewWriter(buffer, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2))
	if err != nil {
		return err
	}
	defer z.Close() //nolint:errcheck // the one that counts is below
	known, err := os.ReadFile(s.PeersFile)
	if err != nil || len(known) > maxPeersFile {
		known = nil // hosts that come back then need a token
	}
	head, err := s.Store.Backup(ctx, s.Self, crdtstore.BackupHead{Name: s.Name, Token: s.token(), Peers: string(known)}, z, out.progress)
	var incomplete error // the caller gets the whole backup, and then this
	if errors.Is(err, crdtstore.ErrIncomplete) {
		incomplete = &api.Error{Code: api.CodeCorrupt, Message: err.Error(), Err: err,
			Hint: "check the disk; back up again when the agent has fetched them from another host, or back up there"}
		err = nil
	}
	if err == nil {
		err = z.Close()
	}
	if err == nil {
		err = buffer.Flush()
	}
	if err != nil {
		return err
	}
	c := head.Coverage
	err = stream.Send(&apiv1.BackupResponse{
		BlocksDone: head.Blocks, Blocks: head.Blocks, Entries: head.Entries, MissingEntries: c.Lacking, ViewDigest: head.ViewDigest,
		Narrow: c.Narrow, ReadablePrefixes: c.Prefixes, WithheldPaths: c.Withheld["/"], FullReaders: c.FullReaders,
		LostPaths: c.Lost, LostWrittenMs: c.LostWritten,
	})
	return cmp.Or(err, incomplete, lacking(c))
}

// lacking returns the error for values that have not arrived, if there are any.
func lacking(c *crdtstore.Coverage) error {
	if c.Lacking == 0 {
		return nil
	}
	message := "the newest version of " + api.Counted(c.Lacking, "path") + " has not arrived at this host"
	if len(c.LackingSome) > 0 {
		message += ", including " + strings.Join(c.LackingSome, ", ")
	}
	message += " (written by " + strings.Join(c.LackingAuthors, ", ") + ")"
	return &api.Error{Code: api.CodeNotArrived, Message: message, Hint: api.LackingHint}
}

// token returns the text of the token by which this host knows its network, if it has one. After the loss of all hosts the
// first new one is set up with it.
func (s *service) token() string {
	if s.TokenText != nil {
		text, _ := s.TokenText() // a host that was set up by hand has none
		return text
	}
	text, _ := os.ReadFile(s.JoinToken)
	return strings.TrimSpace(string(text))
}

// backupStream is an io.Writer that sends messages. The compressor writes to it from a goroutine of its own.
type backupStream struct {
	stream      *connect.ServerStream[apiv1.BackupResponse]
	done, total atomic.Int64 // blocks
}

func (b *backupStream) progress(done, total int64) {
	b.done.Store(done)
	b.total.Store(total)
}

func (b *backupStream) Write(data []byte) (int, error) {
	if err := b.stream.Send(&apiv1.BackupResponse{Data: data, BlocksDone: b.done.Load(), Blocks: b.total.Load()}); err != nil {
		return 0, err
	}
	return len(data), nil
}
