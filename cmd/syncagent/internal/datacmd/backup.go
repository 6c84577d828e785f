//go:build linux && !client

package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"connectrpc.com/connect"
	"filippo.io/age"
	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/sys/ioerr"
)

type backupOptions struct {
	recipients []string
	covers     []string
	partial    bool
}

// Backup returns the command `syncagent backup`.
func Backup(env *cli.Env) *cobra.Command {
	var o backupOptions
	cmd := &cobra.Command{
		Use:        "backup FILE|-",
		SuggestFor: []string{"snapshot", "dump", "save"},
		Short:      "Back up everything this agent holds",
		Long: `Back up all values, with their history and the policies, to one compressed file with mode 0600.
"-" is standard output. Writes continue meanwhile. It fails if this host may not read all values.

The backup has no keys: keep copies of identity.key and admin.key elsewhere.`,
		Example: `  # One file for each day
  syncagent backup /var/backups/syncagent-$(date +%F)

  # Encrypted for an age recipient
  syncagent backup /var/backups/syncagent.age --recipient age1...`,
		Annotations: cli.Manual("recovery.md#back-up-the-data-and-the-admin-key"),
		RunE:        cli.RunWith(env, runBackup, &o),
	}
	cmd.Flags().StringArrayVar(&o.recipients, "recipient", nil, "encrypt for the age recipient `AGE1...`, or for those in @FILE; may be repeated")
	addCoversFlag(cmd, &o.covers)
	cmd.Flags().BoolVar(&o.partial, "partial", false, "accept a backup that lacks values or is empty, and replace FILE with it")
	return cmd
}

func runBackup(ctx context.Context, env *cli.Env, args []string, o backupOptions) error {
	name := args[0]
	if name == "-" && env.Stdout.IsTerminal() {
		return cli.Usagef("refusing to write a backup to a terminal: name a file, or use a pipe")
	}
	to, err := parseRecipients(env, o.recipients)
	if err != nil {
		return err
	}
	if len(to) == 0 && strings.EqualFold(filepath.Ext(name), ".age") {
		return cli.Usagef("%s would not be encrypted, although its name says so", name).WithHint("add --recipient, or choose another name")
	}
	covers, err := cleanCovers("/", o.covers)
	if err != nil {
		return err
	}
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	stream, err := env.Agent().Agent.Backup(ctx, connect.NewRequest(&apiv1.BackupRequest{}))
	if err != nil {
		return err
	}
	defer stream.Close() //nolint:errcheck // its error is stream.Err
	if !stream.Receive() {
		return stream.Err() // before a file is made
	}
	var out io.Writer = env.Stdout
	finish := func(err error) error { return err }
	replaces := false
	if name != "-" {
		f, err := userfile.Create(name, 0o600)
		if err != nil {
			return cli.CreateFailure("file", name, err)
		}
		out, finish, replaces = f, f.Finish, f.Replaces()
	}
	last, size, err := copyBackup(env, stream, out, to)
	damage := api.ErrorOf(stream.Err())
	damaged := damage != nil && damage.Code == api.CodeCorrupt
	if err == nil && !o.partial {
		err = checkRights(last, covers, name)
	}
	if err == nil && replaces && !o.partial {
		err = checkReplaces(name, last, stream.Err())
	}
	if err == nil && replaces && damaged {
		keepBeforeDamage(env, name)
	}
	if err == nil && replaces && last.GetLostPaths() > 0 {
		err = keepBeforeLoss(env, name, last)
	}
	if e := finish(err); e != nil && err == nil {
		return api.Errorf("file", "write %s: %w", name, ioerr.Reason(e))
	}
	if err != nil {
		return err
	}
	warnLost(env, "the backup", last.GetLostPaths())
	switch {
	case name != "-" && env.JSON():
		cli.PrintJSON(env.Stdout, map[string]any{
			"file": name, "bytes": size, "blocks": last.GetBlocks(), "entries": last.GetEntries(), "view_digest": last.GetViewDigest(),
			"missing_entries": last.GetMissingEntries(), "withheld_paths": last.GetWithheldPaths(), "lost_paths": last.GetLostPaths(),
		})
	case name != "-":
		env.Note("%d entries in %s, %d bytes", last.GetEntries(), name, size)
	}
	switch {
	case damaged:
		return api.Errorf("partly", "the backup is written, but %s", damage.Message).WithHint("%s", damage.Hint)
	case last.GetMissingEntries() == 0:
		return stream.Err()
	case o.partial:
		env.Note("the backup lacks the newest version of %s", api.Counted(last.GetMissingEntries(), "path"))
		return nil
	}
	return lackingError(last, stream.Err(), "the backup has all other values")
}

// copyBackup writes the data of a stream whose first message was received already, and returns the last message. The
// stream may end with an error after that message: then the backup is usable, and the error names the values that it lacks.
func copyBackup(env *cli.Env, stream *connect.ServerStreamForClient[apiv1.BackupResponse], w io.Writer, to []age.Recipient) (*apiv1.BackupResponse, int64, error) {
	bar := env.NewProgress("backing up", "blocks")
	defer bar.End()
	last := stream.Msg()
	begins := last.GetData()
	for len(to) > 0 && len(begins) < maxMarkedEmpty && stream.Receive() { // only the last message says whether the backup is empty
		last = stream.Msg()
		begins = append(begins, last.GetData()...)
		if last.GetViewDigest() != "" && last.GetEntries() == 0 {
			to[0] = markingEmpty{to[0]}
		}
	}
	counted := &countingWriter{w: w}
	var out io.WriteCloser = counted
	if len(to) > 0 {
		encrypted, err := age.Encrypt(counted, to...)
		if err != nil {
			return nil, 0, fmt.Errorf("encrypt backup: %w", err)
		}
		out = encrypted
	}
	_, err := out.Write(begins)
	for err == nil && stream.Receive() {
		last = stream.Msg()
		_, err = out.Write(last.GetData())
		bar.Set(int(last.GetBlocksDone()), int(last.GetBlocks()))
	}
	if err != nil {
		return nil, 0, fmt.Errorf("write backup: %w", ioerr.Reason(err))
	}
	if last.GetViewDigest() == "" {
		return nil, 0, cmp.Or(stream.Err(), errors.New("the backup is incomplete: the agent ended the stream early"))
	}
	err = out.Close() // before the bytes are counted: it writes the last ones
	return last, counted.n, err
}

// countingWriter counts bytes. Close does nothing: the file is closed where it was opened.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

func (c *countingWriter) Close() error { return nil }
