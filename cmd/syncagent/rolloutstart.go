package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/rollout"
	"syncagent/cmd/syncagent/internal/convert"
)

type rolloutOptions struct {
	rollout.Plan
	from, probe    string
	remove, dryRun bool
}

var _ = command("rollout", "", (*cli).runRolloutStart, func(_ *cli, cmd *cobra.Command, o *rolloutOptions) {
	*o = rolloutOptions{Plan: rollout.Plan{Hold: rollout.DefaultHold, Timeout: rollout.DefaultTimeout}}
	cmd.Use = "start PREFIX --from DIR"
	cmd.Short = "Change files on a few hosts first, then on all"
	cmd.Long = `Change the files of many hosts in steps: first on a few hosts, then on more, then on all.

DIR contains the new files. Only those that differ from the current values are rolled out: at
most 500, of up to 256 KiB. If PREFIX is one path, DIR is its file.

A step is a number of hosts, a percentage such as 10%, a name or pattern such as web1 or
"web-eu*", or all. The last step is always all. After each step, the mirrors, templates and
commands (check, on_change) of the hosts that have the change must be free of errors for --hold,
and --probe must succeed. Then the next step begins. If a host reports an error, the probe keeps
failing, or a step takes longer than --step-timeout, the change is taken back: all hosts get
their old files again.

Until the end, "syncagent get" shows the old values everywhere, and hosts that no step has
reached keep their files. The values are written with the last step. Hosts that are off, and
mirrors that publish their files (mode push or both), change only then.

The command has to run until the end. If it is interrupted, the rollout stays where it is, and
"syncagent rollout continue PREFIX" takes the next steps, on any host that may write there.

The exit code is 6 if the change was taken back.`
	cmd.Example = "  syncagent rollout start /conf/nginx --from ./nginx --steps web1,10%,all\n  syncagent rollout start /conf/app.yaml --from app.yaml --probe 'curl -fsS http://web1/health'"
	f := cmd.Flags()
	f.StringVar(&o.from, "from", "", "`DIR` (or file) with the new files")
	f.StringSliceVar(&o.Steps, "steps", rollout.DefaultSteps, "`STEPS` by which hosts get the change")
	durationVar(f, &o.Hold, "hold", "wait for `D` after each step; the hosts must stay free of errors")
	durationVar(f, &o.Timeout, "step-timeout", "`D` that a step may take")
	f.BoolVar(&o.remove, "delete", false, "also delete the paths below PREFIX that are not in DIR")
	f.BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would change, but change nothing")
	addProbe(cmd, &o.probe)
})

// check completes the steps, and says what is wrong with the options.
func (o *rolloutOptions) check() (err error) {
	if o.from == "" {
		return usagef("what shall change? name the new files with --from DIR")
	}
	o.Steps, err = rollout.ParseSteps(o.Steps)
	if err != nil {
		return usagef("%v", err)
	}
	if o.probe != "" && strings.TrimSpace(o.probe) == "" {
		return usagef("--probe has no command")
	}
	if o.Hold < 0 || o.Timeout <= o.Hold {
		return usagef("--step-timeout must be longer than --hold")
	}
	return nil
}

func (c *cli) runRolloutStart(ctx context.Context, words []string, o rolloutOptions) error {
	if err := o.check(); err != nil {
		return err
	}
	prefix, err := c.cleanPrefix(words[0])
	if err != nil {
		return err
	}
	prefix, changes, err := c.changesFrom(ctx, prefix, o.from, o.remove)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		c.note("nothing to do: the values below %s are those of %s", prefix, o.from)
		return nil
	}
	if err := rollout.Check(ctx, c.agent(), prefix, changes); err != nil {
		return err
	}
	for _, change := range changes {
		verb := "put"
		if change.Remove {
			verb = "delete"
		}
		if o.dryRun {
			fmt.Fprintf(c.stdout, "%s %s\n", verb, change.Path)
		} else {
			c.note("%s %s", verb, change.Path)
		}
	}
	if o.dryRun {
		return nil
	}
	s, err := rollout.Begin(ctx, c.agent(), prefix, c.hostOf(ctx), o.Plan, changes)
	if err != nil {
		return mayNotWrite(prefix, err)
	}
	return c.takeSteps(ctx, s, o.probe)
}

// changesFrom compares the files of a directory with the values below a prefix, as an import does. If from is a file, the prefix is its
// path, and the one above it is returned. Nothing is left out: a part of a change could do harm.
func (c *cli) changesFrom(ctx context.Context, prefix, from string, remove bool) (string, []rollout.Change, error) {
	info, err := os.Stat(from)
	if err != nil {
		return "", nil, fileFailure("new files", from, err)
	}
	dir, target := from, ""
	if !info.IsDir() {
		if remove || prefix == "/" {
			return "", nil, usagef("%s is a file: name the path that it is for, and leave out --delete", from)
		}
		dir, target, prefix = filepath.Dir(from), prefix, path.Dir(prefix)
	}
	files, err := convert.OpenDir(dir, false)
	if err != nil {
		return "", nil, fileFailure("directory", dir, err)
	}
	defer files.Close() //nolint:errcheck // read only
	i, err := newImporter(&writer{cli: c, hold: true}, prefix, importOptions{remove: remove}, dir)
	if err != nil {
		return "", nil, err
	}
	have := map[string]bool{}
	if err := i.below(ctx, func(path string) { have[path] = true }); err != nil {
		return "", nil, err
	}
	take := func(v *convert.Value) error { return i.take(ctx, v) }
	if target == "" {
		err = files.Read(take)
	} else {
		for at := range have {
			if strings.HasPrefix(at, target+"/") {
				return "", nil, usagef("%s has values below it, and %s is one file", target, from).
					WithHint("name the path of the file: %s", pathBelow(target, filepath.Base(from)))
			}
		}
		err = files.File(filepath.Base(from), func(v *convert.Value) error {
			v.Name = path.Base(target)
			return take(v)
		})
	}
	if err == nil {
		err = i.compareBatch(ctx)
	}
	if err != nil {
		return "", nil, err
	}
	i.noteRemarks()
	if i.report == (importReport{}) {
		return "", nil, usagef("%s has no files", from).
			WithHint("`syncagent rm --recursive %s` deletes all values below it, for all hosts at once", prefix)
	}
	if remove {
		if err := i.deleteRest(ctx); err != nil {
			return "", nil, err
		}
	}
	var changes []rollout.Change
	for _, op := range i.writer.ops {
		if put := op.GetPut(); put != nil {
			changes = append(changes, rollout.Change{Path: put.GetPath(), Value: put.GetValue(), Mode: put.Mode})
		} else {
			changes = append(changes, rollout.Change{Path: op.GetDelete().GetPath(), Remove: true})
		}
	}
	slices.SortFunc(changes, func(a, b rollout.Change) int { return strings.Compare(a.Path, b.Path) })
	return prefix, changes, collision(have, changes)
}

// collision returns an error if a change makes a path both a file and a directory: hosts would not have the file. After are the paths
// that the store shows.
func collision(after map[string]bool, changes []rollout.Change) error {
	changed := map[string]bool{}
	for _, c := range changes {
		after[c.Path], changed[c.Path] = !c.Remove, true
	}
	for _, at := range slices.Sorted(maps.Keys(after)) {
		for dir := path.Dir(at); after[at] && dir != "/"; dir = path.Dir(dir) {
			if after[dir] && (changed[at] || changed[dir]) {
				return usagef("%s would be a file, and the directory of %s", dir, at).WithHint("delete one of them first, or roll out with --delete")
			}
		}
	}
	return nil
}
