//go:build linux && !client

package datacmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/backup"
	"syncagent/agent/keys"
	"syncagent/agent/policy"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
	"syncagent/internal/text/shell"
)

type restoreBackupOptions struct {
	adminKey         string
	identity, group  string
	dryRun, newAdmin bool
	drop, partial    bool
}

// RestoreBackup returns the command `syncagent restore-backup`.
func RestoreBackup(env *cli.Env) *cobra.Command {
	var o restoreBackupOptions
	cmd := &cobra.Command{
		Use:   "restore-backup FILE|-",
		Short: "Restore a stopped agent's store from a backup",
		Long: `Verify a backup, and restore it into the empty data directory of a stopped agent. Use this only after
the loss of all hosts: if one is left, a new host gets everything from it.`,
		Example: `  # Verify a backup; this needs no agent or configuration
  syncagent restore-backup /safe/backup --dry-run

  # Restore it on a host that has the network's configuration and a new identity
  syncagent restore-backup /safe/backup --admin-key /safe/admin.key`,
		RunE: cli.RunWith(env, runRestoreBackup, &o),
	}
	cmd.Flags().StringVar(&o.identity, "identity", "", "decrypt with the age identity in `FILE`")
	cmd.Flags().StringVar(&o.adminKey, "admin-key", "", "admit this host, or sign a new token, with the key in `FILE`")
	cmd.Flags().BoolVar(&o.newAdmin, "new-admin", false, "the backup is older than the admin key: trust that key alone, and sign the backup's policy with it")
	cmd.Flags().StringVar(&o.group, "group", policy.DefaultGroup, "`@NAME` of the group to add this host to")
	cmd.Flags().BoolVar(&o.drop, "drop", false, "restore even if this host does not keep all values of the backup")
	cmd.Flags().BoolVar(&o.partial, "partial", false, "accept a backup that does not cover all values")
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "only verify the backup and print what it contains")
	return cmd
}

func runRestoreBackup(ctx context.Context, env *cli.Env, args []string, o restoreBackupOptions) error {
	if o.newAdmin && o.adminKey == "" {
		return cli.Usagef("--new-admin needs --admin-key")
	}
	if o.adminKey == keys.Stdin && args[0] == keys.Stdin {
		return cli.Usagef("the backup and the admin key cannot both come from standard input").WithHint("give the key as <(COMMAND)")
	}
	if o.adminKey == keys.Stdin && o.identity == keys.Stdin {
		return cli.Usagef("the age identity and the admin key cannot both come from standard input").WithHint("give one of them as <(COMMAND)")
	}
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	b, err := openBackup(env, args[0], o.identity)
	if err != nil {
		return err
	}
	defer b.Close()
	if !o.partial {
		warnUncovered(env, b)
	}
	total := int(b.Head.Blocks)
	bar := env.NewProgress("reading the backup", "blocks")
	defer bar.End()
	b.OnProgress(func(blocks int64) { bar.Set(int(blocks), total) })
	if o.dryRun {
		env.Ignored("--dry-run admits no host", "group", "drop")
		return checkBackup(ctx, env, b, o, bar)
	}
	return fillFrom(ctx, env, b, o, bar)
}

// openBackup opens the file and leaves it open until the process ends.
func openBackup(env *cli.Env, name, identityFile string) (*backup.Backup, error) {
	if name == keys.Stdin && identityFile == keys.Stdin {
		return nil, cli.Usagef("the backup and its age identity cannot both come from standard input").WithHint("give the identity as <(COMMAND)")
	}
	file, err := env.Open("backup", name)
	if err != nil {
		return nil, err
	}
	plainText, err := decrypted(env, file, identityFile)
	if err != nil {
		return nil, err
	}
	b, err := backup.Open(plainText)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

// sniffEncrypted reports whether a file is encrypted, and returns its content without the armor, if it has one.
func sniffEncrypted(file io.Reader) (content io.Reader, encrypted bool) {
	const binary = "age-encryption.org/"
	r := bufio.NewReaderSize(file, 64<<10)
	begins, _ := r.Peek(len(armor.Header)) // a shorter file is no backup in any case
	if string(begins) == armor.Header {
		return armor.NewReader(r), true
	}
	return r, strings.HasPrefix(string(begins), binary)
}

// decrypted returns the plain content of a file that may be encrypted.
func decrypted(env *cli.Env, file io.Reader, identityFile string) (io.Reader, error) {
	from, encrypted := sniffEncrypted(file)
	if !encrypted {
		return from, nil
	}
	if identityFile == "" {
		return nil, cli.Usagef("the backup is encrypted").WithHint("pass the age identity that can decrypt it: --identity FILE")
	}
	source := "@" + identityFile
	if identityFile == keys.Stdin {
		source = identityFile
	}
	text, _, err := env.TextOf("age identity", source, 1<<20)
	if err != nil {
		return nil, err
	}
	identities, err := age.ParseIdentities(strings.NewReader(text))
	if err != nil {
		// The library's error could quote the line, which is a secret.
		return nil, cli.Usagef("%s has no age identity", identityFile).WithHint("use a file from age-keygen, with a line that begins with AGE-SECRET-KEY-")
	}
	out, err := age.Decrypt(from, identities...)
	if _, noMatch := errors.AsType[*age.NoIdentityMatchError](err); noMatch {
		return nil, cli.Usagef("the identity in %s cannot decrypt this backup", identityFile).WithHint("use the identity of a recipient for whom the backup was encrypted")
	}
	if err != nil {
		return nil, api.Errorf(api.CodeBadBackup, "decrypt backup: %w", err)
	}
	return out, nil
}

// checkBackup verifies a backup and prints what it holds.
func checkBackup(ctx context.Context, env *cli.Env, b *backup.Backup, o restoreBackupOptions, bar *cli.Progress) error {
	blocks, entries, err := b.Check(ctx)
	bar.End()
	if err != nil && !errors.Is(err, backup.ErrIncomplete) {
		return err
	}
	incomplete := reportOmitted(env, b.Omitted())
	h := b.Head
	lacking := int64(h.Missing)
	if h.Coverage != nil {
		lacking = h.Coverage.Lacking
	}
	if incomplete == nil && b.Lacks("/") && !o.partial {
		incomplete = api.Errorf("partly", "the backup is intact, but lacks values").WithHint("make a new one; --partial accepts this one")
	}
	if o.adminKey != "" {
		token, err := freshToken(env, b, o)
		switch {
		case err == nil:
			h.Token = token
		case env.HasDefaultAdminKey() && !o.newAdmin: // a backup is verified without a key
			env.Warn("the token is that of the backup, because the key in %s cannot sign a new one: %v", cli.AdminKeyVariable, err)
		default:
			return err
		}
	}
	env.Show(map[string]any{
		"ok": incomplete == nil, "network": h.Network, "peer_id": h.PeerID, "name": h.Name, "time": h.Time.Format(time.RFC3339), "blocks": blocks,
		"entries": h.Entries, "missing_entries": lacking, "view_digest": h.ViewDigest, "token": h.Token,
		"left_out": omittedJSON(b.Omitted()), "covers": coversJSON(b),
	}, func() {
		cli.Table(env.Stdout, nil, [][]string{
			{"made", h.Time.Format(time.RFC3339) + " by " + h.Name + " " + h.PeerID},
			{"network", h.Network},
			{"holds", fmt.Sprintf("%s; %d with their history, in %s", printable.Plural(h.Entries, "entry", "entries"), entries, api.Counted(blocks, "block"))},
			{"lacks", printable.Plural(lacking, "entry", "entries") + " that the agent lacked itself"},
			{"view digest", h.ViewDigest},
			{"token", h.Token},
		})
	})
	return incomplete
}

// fillFrom restores into the data directory of the configuration.
func fillFrom(ctx context.Context, env *cli.Env, b *backup.Backup, o restoreBackupOptions, bar *cli.Progress) error {
	cfg, err := env.LoadNetworkConfig()
	if err != nil {
		return err
	}
	if cfg.Network != b.Head.Network {
		return api.Errorf(api.CodeWrongNetwork, "the backup is of network %s, %s of %s", b.Head.Network, cfg.File, cfg.Network).
			WithHint("join that network in another directory: syncagent join TOKEN --dir DIR, with the token that --dry-run prints")
	}
	key, err := keys.Load(cfg.IdentityFile())
	if err != nil {
		return err
	}
	admission, refusal := admittingPolicy(env, cfg, b, record.KeyOf(key), o)
	// A host that no invitation admits would drop every value, so a restore that drops none proves the admission.
	onTrial := errors.Is(refusal, errMaybeInvited) && b.Head.Entries > 0
	if refusal != nil && !onTrial {
		return refusal
	}
	var policies [][]byte
	if admission != nil {
		policies = append(policies, admission)
	}
	if !o.drop || onTrial {
		b.DropNothing()
	}
	got, err := b.Restore(ctx, cfg, policies...)
	bar.End()
	if errors.Is(err, backup.ErrWouldDrop) && onTrial {
		return refusal
	}
	if errors.Is(err, backup.ErrWouldDrop) {
		return wouldDrop(cfg, b, record.KeyOf(key))
	}
	if err != nil && !errors.Is(err, backup.ErrIncomplete) {
		return err
	}
	if admission != nil {
		if err := userfile.Write(cfg.PolicyFile(), admission, 0o644); err != nil {
			env.Note("the policy is in the store, but the copy beside the configuration could not be written: %v", err)
		}
	}
	incomplete := reportOmitted(env, b.Omitted())
	if b.Head.PeerID == record.KeyOf(key).String() {
		env.Note("warning: the backup was made with this identity; make sure that its old agent never runs again: one identity must not run twice")
	}
	env.Show(map[string]any{
		"blocks": got.Blocks, "entries": got.Stats.Entries, "view_digest": fmt.Sprintf("%x", got.Stats.ViewDigest), "left_out": omittedJSON(b.Omitted()),
	}, func() {
		env.Note("%s restored; next: %s",
			printable.Plural(got.Stats.Entries, "entry", "entries"), systemd.StartCommand(cfg.File, " --config "+shell.Quote(cfg.File)))
	})
	return incomplete
}
