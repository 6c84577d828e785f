package importer

import (
	"context"
	"io"
	"iter"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/client"
)

// Session is what an import needs from the command that runs it.
type Session struct {
	Agent   *client.Client // reads
	Signer  *client.Client // has the rights with which Writer writes
	Timeout time.Duration  // of one short request
	Writer  Writer
	Waiter  Waiter // nil: the command waits for no other host
	User    User
	Flags   batch.Flags
}

// Writer collects changes, and sends them in atomic writes.
type Writer interface {
	// Change announces a change, and adds it to the next write unless this is a dry run. Size is that of its value.
	Change(ctx context.Context, verb, path string, size int, op *apiv1.Op) error
	// Announce shows a change to a user who wants to see each one.
	Announce(verb, path string)
	// PutLarge writes a large value, ahead of the collected changes. Last says that no further change is added.
	PutLarge(ctx context.Context, put *apiv1.PutRequest, content io.Reader, last bool) (*apiv1.WriteResponse, error)
	Flush(ctx context.Context) error  // sends the collected changes, before further ones
	Finish(ctx context.Context) error // sends the last changes
	Collected() []*apiv1.Op           // the changes that were not sent yet
	Sent() int                        // counts the others
}

// Waiter waits until other hosts have what the Writer has sent, and what it is told to expect.
type Waiter interface {
	// Expect adds a version that need not be written, because the path has it already.
	Expect(path, version string)
	// ExpectListed is Expect for the entries of a list that the import covers.
	ExpectListed(ctx context.Context, r *apiv1.ListRequest, covers func(*apiv1.Entry) bool) error
	Writes() iter.Seq[string]  // the versions of the Writer's writes
	IsOwn(version string) bool // reports whether the Writer has written the version of a path
	// CatchUpWithAwaited fetches what the awaited hosts have below a prefix. It takes at most CatchUpTime.
	CatchUpWithAwaited(ctx context.Context, prefix string) error
	CatchUpTime() time.Duration
}

// User is told what an import does.
type User interface {
	batch.Reporter
	Show(result any, text func())      // prints the result as data, or calls text
	LeftOut(name string, reason error) // names a file that makes the import incomplete
	// ShowProgress shows the steps until end is called. Count is costly, and nil for a stream.
	ShowProgress(count func() int) (end func())
	Step() // counts one value of the input
}

// gaps returns what a list with a check lacks, or nil if the agent cannot tell.
func (s Session) gaps(ctx context.Context, r *apiv1.ListRequest) *apiv1.Gaps {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	return batch.Gaps(ctx, s.Agent, r)
}
