package datacmd

import (
	"context"
	"errors"
	"io"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/backup"
	"syncagent/cmd/syncagent/internal/cli"
)

// listBackup lists a backup. Each call opens the file again, because a backup can be read only once. It sets omitted
// to what the list lacks.
func listBackup(env *cli.Env, o exportOptions, omitted *[]backup.Omission) lister {
	return func(ctx context.Context, prefix string, _ bool, fn func(*apiv1.Entry, io.Reader) error) error {
		cfg, err := env.OptionalConfig()
		if err != nil {
			return err
		}
		b, err := openBackup(env, o.backup, o.identity)
		if err != nil {
			return err
		}
		defer b.Close()
		if !o.partial {
			b.WholePrefix()
		}
		err = b.List(ctx, cfg, prefix, fn)
		if errors.Is(err, backup.ErrNotCovered) {
			return api.Errorf("partly", "the backup does not cover %s: %s, which made it, could read only a part", prefix, b.Head.Name).
				WithHint("use a backup from a host that may read everything; --partial exports what this one has")
		}
		if err != nil && !errors.Is(err, backup.ErrIncomplete) {
			return err
		}
		*omitted = b.Omitted()
		return nil
	}
}

// checkExportOfBackup fails if the backup does not cover the prefix. It reads only the beginning of the file.
func checkExportOfBackup(env *cli.Env, o exportOptions, prefix string) error {
	cfg, err := env.OptionalConfig()
	if err != nil {
		return err
	}
	b, err := openBackup(env, o.backup, o.identity)
	if err != nil {
		return err
	}
	defer b.Close()
	if !b.TrustedBy(cfg) {
		env.Warn("no admin key that this host trusts has signed the backup's policy, so anybody could have made the file")
		env.Hint("check the values before you import them")
	}
	if o.partial {
		return nil
	}
	return checkCovered(b, prefix)
}
