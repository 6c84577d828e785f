package valuediff

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/filemode"
)

// Pair is two versions of a path that the agent holds. One that is deleted has no value.
type Pair struct {
	Path          string
	Before, After *apiv1.Entry
	SameContent   bool
	Secret        bool // private, whatever their modes
}

// OfVersions gives the difference of a pair to show, if there is one. It never reads a private value, and hides the lines of one with a
// private key.
func OfVersions(ctx context.Context, env *cli.Env, pair Pair, show func(*Difference)) error {
	p := Printer{env: env, show: show, hidesKeys: true}
	p.secret = pair.Secret || filemode.Private(pair.Before.GetMode()) || filemode.Private(pair.After.GetMode())
	var sides [2]Side
	for i, e := range []*apiv1.Entry{pair.Before, pair.After} {
		var err error
		switch {
		case e.GetDeleted():
		case p.secret:
			sides[i] = Side{exists: true, Mode: e.GetMode(), Expires: e.GetExpires() != nil}
			sides[i].sum[0] = 1
			if !pair.SameContent {
				sides[i].sum[1] = byte(i)
			}
		default:
			sides[i], err = p.Stored(ctx, e)
		}
		if err != nil {
			return err
		}
	}
	p.Print(pair.Path, sides[0], sides[1])
	return nil
}
