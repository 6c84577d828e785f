package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"connectrpc.com/connect"
	"filippo.io/age"
	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/convert"
)

type backupOptions struct{ recipients []string }

var _ = command("", "setup", (*cli).runBackup, func(_ *cli, cmd *cobra.Command, o *backupOptions) {
	cmd.Use = "backup FILE|-"
	cmd.SuggestFor = []string{"snapshot", "dump", "save"}
	cmd.Short = "Back up everything this agent holds"
	cmd.Long = `Back up everything this agent holds to one compressed file: a snapshot with history and policies.
Writes continue during the backup. "-" is standard output. The backup contains no keys, and only
what the agent may read: keep copies of identity.key and admin.key elsewhere.

You do not need a backup to replace a single host: it fetches everything from the others.
A backup is for the loss of all hosts.

With --recipient age1... the file is encrypted for that age identity (age-keygen makes
one). Otherwise anyone with the file can read the values; its mode is 0600.

syncagent restore-backup restores it, and with --dry-run only verifies it.`
	cmd.Example = "  syncagent backup /var/backups/syncagent-$(date +%F)"
	cmd.Flags().StringArrayVar(&o.recipients, "recipient", nil, "encrypt for the age recipient `AGE1...`; may be repeated")
})

func parseRecipients(words []string) ([]age.Recipient, error) {
	var to []age.Recipient
	for _, w := range words {
		r, err := age.ParseX25519Recipient(w)
		if err != nil {
			return nil, usagef("--recipient: want an age recipient, which begins with age1").
				WithHint("age-keygen -o FILE makes an identity and prints its recipient")
		}
		to = append(to, r)
	}
	return to, nil
}

func (c *cli) runBackup(ctx context.Context, words []string, o backupOptions) error {
	name := words[0]
	if name == "-" && c.stdout.terminal() {
		return usagef("refusing to write a backup to a terminal: name a file, or use a pipe")
	}
	to, err := parseRecipients(o.recipients)
	if err != nil {
		return err
	}
	ctx, cancel := c.streaming(ctx)
	defer cancel()
	stream, err := c.agent().Agent.Backup(ctx, connect.NewRequest(&apiv1.BackupRequest{}))
	if err != nil {
		return err
	}
	defer stream.Close() //nolint:errcheck // its error is stream.Err
	if !stream.Receive() {
		return stream.Err() // before a file is made
	}
	var out io.Writer = c.stdout
	finish := func(err error) error { return err }
	if name != "-" {
		f, err := createFile(name, 0o600)
		if err != nil {
			return makeFailure("file", name, err)
		}
		out, finish = f, f.finish
	}
	last, size, err := c.copyBackup(stream, out, to)
	if e := finish(err); e != nil && err == nil {
		return api.Errorf("file", "write %s: %w", name, convert.Reason(e))
	}
	if err != nil {
		return err
	}
	if n := last.GetMissingEntries(); n > 0 {
		c.note("the backup lacks %d entries that had not arrived at this agent", n)
	}
	switch {
	case name != "-" && c.json():
		printJSON(c.stdout, map[string]any{
			"file": name, "bytes": size, "blocks": last.GetBlocks(), "entries": last.GetEntries(), "view_digest": last.GetViewDigest(),
		})
	case name != "-":
		c.note("%d entries in %s, %d bytes", last.GetEntries(), name, size)
	}
	return nil
}

// copyBackup writes the data of a stream whose first message was received already, and returns the last message.
func (c *cli) copyBackup(stream *connect.ServerStreamForClient[apiv1.BackupResponse], w io.Writer, to []age.Recipient) (*apiv1.BackupResponse, int64, error) {
	counted := &countingWriter{w: w}
	var out io.WriteCloser = counted
	if len(to) > 0 {
		encrypted, err := age.Encrypt(counted, to...)
		if err != nil {
			return nil, 0, fmt.Errorf("encrypt backup: %w", err)
		}
		out = encrypted
	}
	bar := c.newProgress("backing up", "blocks")
	defer bar.end()
	var last *apiv1.BackupResponse
	for more := true; more; more = stream.Receive() {
		last = stream.Msg()
		if _, err := out.Write(last.GetData()); err != nil {
			return nil, 0, fmt.Errorf("write backup: %w", convert.Reason(err))
		}
		bar.at(int(last.GetBlocksDone()), int(last.GetBlocks()))
	}
	if err := stream.Err(); err != nil {
		return nil, 0, err
	}
	if last.GetViewDigest() == "" {
		return nil, 0, errors.New("the backup is incomplete: the agent ended the stream early")
	}
	return last, counted.n, out.Close()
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
