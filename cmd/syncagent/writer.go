package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/keys"
)

// Limits of one request that changes many paths. They are well below those of a write (1,024 slots, 16 MiB) and of a block
// (512 KiB), so that a request always fits.
const (
	maxBatchPaths     = 1000
	maxBatchBytes     = 4 << 20   // values
	maxBatchSlotBytes = 440 << 10 // what the paths cost in a block
)

// slotBytes is what one path costs in a block: the entry's ID, and a tag for each of its segments.
func slotBytes(path string) int { return 33 + 16*strings.Count(path, "/") }

// writeOptions are part of the options of each command that writes values.
type writeOptions struct {
	key         string // file of the key that signs the writes; empty: the agent signs
	wait, stage string // of --wait and --for
}

// addKeyFlag lets a command sign with a key of the user's.
func (o *writeOptions) addKeyFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.key, "key", "", "sign the write with the identity key in `FILE`, and use its rights instead of the agent's")
}

// writer makes the writes of one command. Write sends one at once. Add and change collect changes, and send them in atomic writes that
// stay below all limits. At its end the command calls await.
type writer struct {
	cli     *cli
	agent   *client.Client             // it signs with the key of --key
	written int                        // changes sent
	sent    func(*apiv1.WriteResponse) // called after every write; may be nil
	dryRun  bool                       // change prints what it would do, and does nothing
	hold    bool                       // nothing is sent: a rollout takes ops

	ops              []*apiv1.Op // collected, and not sent yet
	bytes, slotBytes int         // of ops

	wait   *apiv1.WaitRequest // nil without --wait
	waits  int                // writes that --wait is for
	writes spool              // of each of them the paths, then the version
}

// newWriter checks the options before anything is written.
func (c *cli) newWriter(ctx context.Context, o writeOptions) (w *writer, err error) {
	w = &writer{cli: c}
	w.wait, err = c.waitRequest(ctx, o.wait, o.stage)
	if err != nil {
		return nil, err
	}
	w.agent, err = c.signingAgent(o.key)
	return w, err
}

// signingAgent returns a client that signs its writes with the key in a file. Without a file the agent signs.
func (c *cli) signingAgent(keyFile string) (*client.Client, error) {
	if keyFile == "" {
		return c.agent(), nil
	}
	key, err := keys.Load(keyFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, api.Errorf(api.CodeNoKeyFile, "no key file %s", keyFile).WithHint("`syncagent id new --out %s` creates one", keyFile)
	}
	if err != nil {
		return nil, err
	}
	cfg, err := c.optionalConfig()
	if err != nil {
		return nil, err
	}
	return c.agent().WithKey(key, cfg.Network), nil // without a configuration the agent names the network
}

// write is Write of the client with the time limit for its kind: none for a large value without --timeout.
func (w *writer) write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error) {
	limited := w.cli.bounded
	if content != nil {
		limited = w.cli.streaming
	}
	ctx, cancel := limited(ctx)
	defer cancel()
	r, err := w.agent.Write(ctx, ops, content)
	if err == nil {
		w.wrote(r, ops)
	}
	return r, err
}

// restore writes an earlier version of a path again.
func (w *writer) restore(ctx context.Context, request *apiv1.RestoreRequest) (*apiv1.WriteResponse, error) {
	r, err := ask(ctx, w.cli, w.agent.KV.Restore, request)
	if err == nil {
		w.wrote(r, putOp(&apiv1.PutRequest{Path: request.GetPath()}))
	}
	return r, err
}

func putOp(put *apiv1.PutRequest) []*apiv1.Op { return []*apiv1.Op{{Op: &apiv1.Op_Put{Put: put}}} }

// change says what it does to a path, with --dry-run or --verbose, and adds the change.
func (w *writer) change(ctx context.Context, verb, path string, size int, op *apiv1.Op) error {
	w.say(verb, path)
	if w.dryRun {
		return nil
	}
	return w.add(ctx, path, size, op)
}

// newProgress returns nil if change prints a line for each path.
func (w *writer) newProgress(doing, unit string) *progress {
	if w.dryRun || w.cli.verbose {
		return nil
	}
	return w.cli.newProgress(doing, unit)
}

func (w *writer) say(verb, path string) {
	if w.hold {
		return
	}
	if w.dryRun {
		fmt.Fprintf(w.cli.stdout, "%s %s\n", verb, path)
	} else if w.cli.verbose {
		w.cli.note("%s %s", verb, path)
	}
}

// add appends a change of path to a value of size bytes. If the request would become too large, it sends the earlier
// changes first.
func (w *writer) add(ctx context.Context, path string, size int, op *apiv1.Op) error {
	full := len(w.ops) == maxBatchPaths || w.bytes+size > maxBatchBytes || w.slotBytes+slotBytes(path) > maxBatchSlotBytes
	if full {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	w.ops = append(w.ops, op)
	w.bytes += size
	w.slotBytes += slotBytes(path)
	return nil
}

// putLarge writes a value over 256 KiB, after the collected changes.
func (w *writer) putLarge(ctx context.Context, put *apiv1.PutRequest, content io.Reader) error {
	if err := w.flush(ctx); err != nil {
		return err
	}
	_, err := w.write(ctx, putOp(put), content)
	return err
}

// flush sends the collected changes.
func (w *writer) flush(ctx context.Context) error {
	if len(w.ops) == 0 || w.hold {
		return nil
	}
	if _, err := w.write(ctx, w.ops, nil); err != nil {
		return err
	}
	w.ops, w.bytes, w.slotBytes = nil, 0, 0
	return nil
}

// wrote counts a write, and remembers it for --wait.
func (w *writer) wrote(r *apiv1.WriteResponse, ops []*apiv1.Op) {
	w.written += len(ops)
	if w.wait != nil {
		w.remember(r.GetVersion(), ops)
	}
	if w.sent != nil {
		w.sent(r)
	}
}

// failure returns err, with exit code 8 if anything was written before it.
func (w *writer) failure(err error, done string) error {
	if err == nil || w.written == 0 {
		return err
	}
	return api.Errorf("partly", "%s %d paths, then: %w", done, w.written, api.ErrorOf(err))
}
