package writer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/client"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

// slotBytes returns the size of one path in a block: the entry's ID, and a tag for each of its segments.
func slotBytes(path string) int { return 33 + 16*strings.Count(path, "/") }

// Options are the options that all writing commands share.
type Options struct {
	Key         string // file of the key that signs the writes; empty: the agent signs
	Wait, Stage string // of --wait and --for
}

// AddKeyFlag adds --key, which signs the writes with the user's key.
func (o *Options) AddKeyFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.Key, "key", "", "sign the write with the identity key in `FILE`, and use its permissions instead of the agent's")
}

// Writer sends the writes of one command. Write sends one at once. Add and Change collect changes, and send them in atomic writes that
// stay below all limits. The command calls Finish after its last change, and Await at its end.
type Writer struct {
	env     *cli.Env
	agent   *client.Client             // it signs with the key of --key
	keyFlag string                     // see Options.QuotedKeyFlag
	Written int                        // changes sent
	OnWrite func(*apiv1.WriteResponse) // called after every write; may be nil
	DryRun  bool                       // Change prints the change instead of adding it

	// Attach returns a few more operations for a write of so many paths, unless that write is a large value. They do not count as
	// changes, and Await does not wait for them. It may be nil.
	Attach func(paths int, last bool) ([]*apiv1.Op, error)

	// MayBeAlone says that the command only looks at what an earlier one has stored. Unless it writes, --wait connected then only warns
	// if all other readers are off.
	MayBeAlone bool

	// Independent says that each write counts by itself. Await then waits for the others, too, before it reports one that a host has refused.
	Independent bool

	ops              []*apiv1.Op // collected, and not sent yet
	bytes, slotBytes int         // of ops
	expiries         Expiries    // of ops

	wait     *apiv1.WaitRequest // nil without --wait
	plain    bool               // --wait has no number and no --for, so it fails if no other host can confirm the result
	furthest bool               // with plain: a host without a mirror need only store the change
	patience time.Duration      // the first round of askWhileBusy; 0: the agent's timeout ends the wait

	own       expected // the writes of this command
	byAgent   bool     // the agent has made them, so undo refuses them
	unchanged expected // see Expect
	scope     string   // the longest prefix that covers the paths of both; empty: there are none
	awaited   []string // the IDs of the hosts that have confirmed something in Await
	result    result   // of Await
	copies    result   // with furthest: of the wait for STAGE_STORED
	warnings  warnings
	planned   batch.Spool       // the paths that a dry run would write
	versions  map[string]string // that WriteChanges has written, by path; nil outside of it
	refused   bool              // see Refused
}

// New returns a Writer. It checks the options first, so a wrong one fails before anything is written.
func New(ctx context.Context, env *cli.Env, o Options) (w *Writer, err error) {
	w = &Writer{env: env, keyFlag: o.QuotedKeyFlag()}
	if err := w.setWait(ctx, o); err != nil {
		return nil, err
	}
	w.agent, err = o.Agent(env)
	return w, err
}

// QuotedKeyFlag returns --key as it was given, with a leading space, for a suggested command. It is empty without the flag.
func (o *Options) QuotedKeyFlag() string {
	if o.Key == "" {
		return ""
	}
	return " --key " + shell.Quote(o.Key)
}

// Agent returns a client that signs its writes with the key of --key. Without one the agent signs.
func (o *Options) Agent(env *cli.Env) (*client.Client, error) {
	if o.Key == "" {
		return env.Agent(), nil
	}
	key, err := keys.Load(o.Key)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, api.Errorf(api.CodeNoKeyFile, "no key file %s", o.Key).WithHint("`syncagent id new --out %s` creates one", shell.Quote(o.Key))
	}
	if err != nil {
		return nil, err
	}
	network, err := env.ConfiguredNetwork()
	if err != nil {
		return nil, err
	}
	return env.Agent().WithKey(key, network), nil // without a configuration the agent names the network
}

// Write sends one atomic write. Content is the value of a large put, or nil; sending it has no time limit without --timeout. Other puts
// may belong with it, unless the command waits for the commands of mirrors.
func (w *Writer) Write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error) {
	return w.send(ctx, ops, content, w.wait.GetStage() == apiv1.Stage_STAGE_TRIGGERED)
}

// Batch sends one atomic write that is complete: the commands of mirrors need not wait for another.
func (w *Writer) Batch(ctx context.Context, ops []*apiv1.Op) (*apiv1.WriteResponse, error) {
	return w.send(ctx, ops, nil, true)
}

func (w *Writer) send(ctx context.Context, ops []*apiv1.Op, content io.Reader, complete bool) (*apiv1.WriteResponse, error) {
	limited := w.env.WithShortTimeout
	if content != nil {
		limited = w.env.WithStreamTimeout
	}
	ctx, cancel := limited(ctx)
	defer cancel()
	all := ops
	if w.Attach != nil && content == nil {
		attached, err := w.Attach(len(ops), complete)
		if err != nil {
			return nil, err
		}
		all = slices.Concat(ops, attached)
	}
	r, err := w.agent.WritePart(ctx, all, content, complete)
	if err == nil {
		w.wrote(r, ops)
	}
	return r, err
}

// Restore writes an earlier version of a path again.
func (w *Writer) Restore(ctx context.Context, request *apiv1.RestoreRequest) (*apiv1.WriteResponse, error) {
	r, err := cli.Ask(ctx, w.env, w.agent.KV.Restore, request)
	if err == nil {
		w.wrote(r, batch.PutOps(&apiv1.PutRequest{Path: request.GetPath()}))
	}
	return r, err
}

// Change prints a change as Announce does, and adds it to the next write. With --dry-run it only prints.
// A put whose expiry passes before that write is left out.
func (w *Writer) Change(ctx context.Context, verb, path string, size int, op *apiv1.Op) error {
	w.Announce(verb, path)
	if w.DryRun {
		return nil
	}
	err := w.Add(ctx, path, size, op)
	if expires := op.GetPut().GetExpires(); expires != nil {
		w.expiries.Note(op, expires.AsTime())
	}
	return err
}

// NewProgress starts a progress line, unless Announce prints a line for each path.
func (w *Writer) NewProgress(doing, unit string) *cli.Progress {
	if w.DryRun || w.env.Verbose {
		return nil
	}
	return w.env.NewProgress(doing, unit)
}

// Announce prints a change of a path, with --dry-run or --verbose.
func (w *Writer) Announce(verb, path string) {
	if w.DryRun {
		w.Plan(path)
		fmt.Fprintf(w.env.Stdout, "%s %s\n", verb, path)
	} else if w.env.Verbose {
		w.env.Note("%s %s", verb, path)
	}
}

// Add appends a change of path to a value of size bytes. If the request would become too large, it sends the earlier
// changes first.
func (w *Writer) Add(ctx context.Context, path string, size int, op *apiv1.Op) error {
	full := len(w.ops) == batch.MaxPaths || w.bytes+size > batch.MaxBytes || w.slotBytes+slotBytes(path) > batch.MaxSlotBytes
	if full {
		if err := w.Flush(ctx); err != nil {
			return err
		}
	}
	w.ops = append(w.ops, op)
	w.bytes += size
	w.slotBytes += slotBytes(path)
	return nil
}

// PutLarge writes a value over 256 KiB, ahead of the collected changes. Last says that no further change is added.
func (w *Writer) PutLarge(ctx context.Context, put *apiv1.PutRequest, content io.Reader, last bool) (*apiv1.WriteResponse, error) {
	return w.send(ctx, batch.PutOps(put), content, last && len(w.ops) == 0)
}

// Collected returns the changes that were not sent yet.
func (w *Writer) Collected() []*apiv1.Op { return w.ops }

// Sent returns Written.
func (w *Writer) Sent() int { return w.Written }

// Flush sends the collected changes, before further ones.
func (w *Writer) Flush(ctx context.Context) error { return w.flush(ctx, false) }

// Finish sends the last changes. Their write is complete, as that of Batch.
func (w *Writer) Finish(ctx context.Context) error { return w.flush(ctx, true) }

func (w *Writer) flush(ctx context.Context, last bool) error {
	if len(w.ops) == 0 {
		return nil
	}
	if err := w.sendUnexpired(ctx, w.ops, w.expiries, last); err != nil {
		return err
	}
	w.ops, w.bytes, w.slotBytes, w.expiries = nil, 0, 0, nil
	return nil
}

// wrote counts a write, and remembers it for --wait.
func (w *Writer) wrote(r *apiv1.WriteResponse, ops []*apiv1.Op) {
	w.Written += len(ops)
	if w.wait != nil {
		w.own.addWrite(r.GetVersion(), ops)
		for _, op := range ops {
			w.widenScope(pathOf(op))
		}
	}
	if w.versions != nil {
		for i, op := range ops {
			w.versions[pathOf(op)] = versionOf(r.GetVersion(), i)
		}
	}
	w.warnings.add(r)
	if w.OnWrite != nil {
		w.OnWrite(r)
	}
}

// Failure returns err, with exit code 8 if anything was written before it.
func (w *Writer) Failure(err error, done string) error {
	if err == nil || w.Written == 0 {
		return err
	}
	w.printWarnings()
	cause := api.ErrorOf(err)
	if cause.Code == api.CodeCanceled { // the error will only say "interrupted", and one more write may have been on its way
		w.env.Warn("%s at least %s before the interruption", done, api.Counted(w.Written, "path"))
	}
	return api.Errorf("partly", "%s %s, then: %w", done, api.Counted(w.Written, "path"), cause).WithHint("%s", cause.Hint)
}
