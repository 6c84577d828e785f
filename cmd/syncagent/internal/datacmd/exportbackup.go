//go:build linux && !client

package datacmd

import (
	"context"
	"errors"
	"io"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/backup"
	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clientfile"
)

// listBackup returns a lister of a backup, which sets rest, and a function that removes its temporary files. It fails at once if the
// beginning of the file shows that the backup is foreign, or does not cover the prefix.
func listBackup(env *cli.Env, o exportOptions, prefix string, rest *unlisted) (list lister, done func(), err error) {
	cfg, err := env.OptionalConfig()
	if err != nil {
		return nil, nil, err
	}
	client, err := env.ClientFile()
	if err != nil {
		return nil, nil, err
	}
	b, err := openBackup(env, o.backup, o.identity)
	if err != nil {
		return nil, nil, err
	}
	err = checkOrigin(env, cfg, client, b, o.foreign)
	if err == nil && !o.partial {
		err = checkCovered(b, prefix, o.covers)
	}
	if err != nil {
		b.Close()
		return nil, nil, err
	}
	if c := b.Head.Coverage; c != nil && !o.partial {
		warnLost(env, "the backup", c.Lost)
	}
	if !o.partial && (len(o.covers) == 0 || b.Head.Coverage == nil) {
		b.WholePrefix()
	}
	return func(ctx context.Context, prefix string, _ bool, fn func(*apiv1.Entry, io.Reader) error) error {
		err := b.List(ctx, cfg, prefix, fn)
		if errors.Is(err, backup.ErrNotCovered) {
			return api.Errorf("partly", "the backup does not cover %s: %s, which made it, could read only a part", prefix, b.Head.Name).
				WithHint("use a backup from a host that may read everything; --partial exports what this one has")
		}
		if err != nil && !errors.Is(err, backup.ErrIncomplete) {
			return err
		}
		omitted := b.Omitted()
		*rest = unlisted{report: func() error { return reportOmitted(env, omitted) }, deletes: b.HasDeletes()}
		rest.lacks = len(omitted) > 0 || checkCovered(b, prefix, nil) != nil
		return nil
	}, b.Close, nil
}

// checkOrigin refuses a backup that no admin of this host has signed, unless that is accepted. A host without a network cannot tell,
// and a client file, which may be nil, tells only the network.
func checkOrigin(env *cli.Env, cfg config.Config, client *clientfile.File, b *backup.Backup, accepted bool) error {
	const (
		unsigned = "no admin key that this host trusts has signed the backup's policy, so anybody could have made the file"
		accept   = "--foreign exports it all the same; check the values before you import them"
	)
	network, file := cfg.Network, cfg.File
	if client != nil {
		network, file = client.Network, env.ConfigFile
	}
	switch {
	case accepted, b.TrustedBy(cfg):
		return nil
	case network != "" && network != b.Head.Network:
		return api.Errorf(api.CodeWrongNetwork, "the backup is of network %s, %s of %s", b.Head.Network, file, network).WithHint(accept)
	case cfg.Network == "":
		env.Warn(unsigned)
		env.Hint("check the values before you import them")
		return nil
	}
	return api.Errorf(api.CodeBadPolicy, unsigned).WithHint("it may be older than this host's admin key: " + accept)
}
