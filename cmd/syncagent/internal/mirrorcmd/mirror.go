package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

// mirrorOptions are the options of mirror.
type mirrorOptions struct {
	fileFlags
	settings     config.MirrorConfig
	once, dryRun bool

	literal bool         // {self} is no name, as for import
	self    mirrors.Self // see onThisHost
	pattern string       // the prefix as it is written

	kind    mirrors.Kind // openMirror sets it
	onValue func()       // see mirrors.Setup.OnValue
}

// onThisHost puts the name of this host in place of {self} in the arguments, and has addTriggers do so for the triggers.
func (f *mirrorOptions) onThisHost(name *hostName, prefix, dir *string) error {
	if f.literal {
		return nil
	}
	f.self = name.Self
	f.pattern = *prefix
	return f.self.Mirror(prefix, dir)
}

// follows reports whether this process keeps the files until it is stopped.
func (f *mirrorOptions) follows() bool { return !f.once && !f.dryRun && f.service == "" }

// newMirrorOptions returns the options with the defaults that the help shows.
func newMirrorOptions() (f mirrorOptions) {
	f.settings = spec.NewMirror()
	f.settings.Swap, f.settings.MaxDelete = string(mirror.SwapFiles), mirror.DefaultMaxDelete
	f.settings.Timeout = config.Duration(trigger.DefaultTimeout)
	return f
}

// Mirror returns the command `syncagent mirror`.
func Mirror(env *cli.Env) *cobra.Command {
	f := newMirrorOptions()
	cmd := &cobra.Command{
		Use:   "mirror PREFIX DIR",
		Short: "Keep a directory equal to a prefix",
		Long: `Keep the files in DIR equal to the values at and below PREFIX, and run commands when they change.
The mirror runs until it is interrupted, and removes only files that it wrote.`,
		Example: `  # See what would be written
  syncagent mirror /conf /srv/conf --dry-run

  # Give nginx its certificates from now on, as a systemd service
  syncagent mirror /certs/web /etc/ssl/web --service web --file-mode 0600 --on-change 'systemctl reload-or-restart nginx'

  # Test each change on one host first, and roll it back if it fails
  syncagent mirror /config/nginx /etc/nginx --service nginx --waves 1,10%,all --check 'nginx -t' --on-change 'systemctl reload nginx' --rollback

  # Write a single file, once
  syncagent mirror /conf/motd /etc/motd --once`,
		Args: f.orAsService(cli.Args(2, "PREFIX", "DIR")),
		RunE: cli.RunWith(env, runMirror, &f),
	}
	fl := cmd.Flags()
	fl.BoolVar(&f.once, "once", false, "update DIR and exit")
	fl.BoolVarP(&f.dryRun, "dry-run", "n", false, "print what --once would do, but change nothing")
	f.add(env, cmd, &f.settings)
	return cmd
}

func runMirror(ctx context.Context, env *cli.Env, args []string, f mirrorOptions) (err error) {
	if f.stored {
		args, err = f.load(env, &f.settings)
	}
	if err != nil {
		return err
	}
	if err := cli.CheckOrder("mirror", args[0], args[1]); err != nil {
		return err
	}
	given := f.settings
	given.Prefix, _ = record.CleanPrefix(args[0]) // keepDirectory reports an invalid one
	if err := checkSettings(env, &given); err != nil {
		return err
	}
	if err := checkOwnAgent(env, &given.ChangeConfig, !f.once); err != nil {
		return err
	}
	if f.follows() {
		env.BecomeService(ctx)
	}
	if f.service != "" || f.dryRun {
		warnOfOwner(env, &f.settings, args[1])
	}
	return keepDirectory(ctx, env, args[0], args[1], f)
}

// Push writes all changes in dir to the store until ctx ends, as `syncagent mirror --mode push` does.
func Push(ctx context.Context, env *cli.Env, prefix, dir string, include, exclude []string) error {
	f := newMirrorOptions()
	f.settings.Mode = string(mirror.ModePush)
	f.settings.Include, f.settings.Exclude = include, exclude
	f.literal = true
	return keepDirectory(ctx, env, prefix, dir, f)
}

func keepDirectory(ctx context.Context, env *cli.Env, prefix, dir string, f mirrorOptions) error {
	prefix, err := env.CleanPrefix(prefix)
	if err != nil {
		return err
	}
	client, err := env.DialForFiles()
	if err != nil {
		return err
	}
	if !f.stored && !f.literal { // a service that is in force keeps running
		limited, cancel := env.WithShortTimeout(ctx)
		err := batch.CheckPlaceholders(limited, client, prefix)
		cancel()
		if err != nil {
			return err
		}
	}
	if f.settings.Mode == "pull" {
		mirrors.ForFiles(client)
	} else {
		mirrors.ForPublishing(client)
	}
	if f.follows() {
		return env.WhileOnNetwork(ctx, func(ctx context.Context) error { return followPrefix(ctx, env, client, prefix, dir, f, nil) })
	}
	if f.service != "" {
		return startMirrorService(ctx, env, client, prefix, dir, f)
	}
	if f.dryRun && f.stateDir == "" && env.Server.Address == "" {
		f.stateDir = stateOfService(prefix, dir) // without that journal, it could not tell the service's files from others
	}
	if err := f.onThisHost(newHostName(ctx, client, &f.fileFlags), &prefix, &dir); err != nil {
		return err
	}
	selects := len(f.settings.Include)+len(f.settings.Exclude) > 0
	m, faults, err := openMirror(ctx, env, client, prefix, dir, &f)
	if err != nil {
		return err
	}
	warnOfStoredModes(ctx, env, client, &f, m)
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	if f.dryRun {
		return cli.NeedsRead(previewMirror(ctx, env, m), prefix)
	}
	done := env.Busy("updating the files")
	var missing error
	if f.settings.Mode != string(mirror.ModePush) {
		missing = env.CheckArrived(ctx, prefix)
	}
	err = m.MakeRoom()
	if err == nil {
		err = m.Once(ctx)
	}
	done()
	if err != nil {
		return mirrorFailure(err)
	}
	if faults != nil {
		return api.Errorf("partly", "the directory is up to date, but some triggers are invalid: %w", faults)
	}
	if missing != nil {
		return incompleteDirectory(env, missing, selects)
	}
	if s := m.Status(); s.Files == 0 && f.settings.Mode == "pull" {
		env.Note("nothing that this host may read lies below %s, so %s has no files of it", s.Prefix, s.Dir)
	}
	if s := m.Status(); s.Files == 0 && len(f.settings.Include) == 0 {
		unit.NoteNoValue(env.Note, s.Dir)
	}
	return nil
}

// startMirrorService has a service of systemd keep the files.
func startMirrorService(ctx context.Context, env *cli.Env, client *client.Client, prefix, dir string, f mirrorOptions) error {
	from := prefix // the service keeps {self}, and follows the name
	to, err := filepath.Abs(dir)
	if err != nil {
		return cli.ReadFailure("directory", dir, err)
	}
	service := unit.Service{Kind: unit.Mirror, Name: f.service}
	f.stateDir = cmp.Or(f.stateDir, service.DefaultState()) // the form of a single file depends on the journal there
	name := newHostName(ctx, client, &f.fileFlags)
	_ = name.Mirror(&prefix, &dir) // without a name yet, the service waits for one
	m, _, err := openMirror(ctx, env, client, prefix, dir, &f)
	if err != nil {
		return err
	}
	warnOfStoredModes(ctx, env, client, &f, m)
	single := mirror.Single{StateDir: f.stateDir, Path: prefix, File: f.kind.File}
	given := mirror.Single{StateDir: f.stateDir, Path: prefix, File: name.expand(to)}
	switch {
	case f.kind.File == given.File:
		f.settings.File = to
	case f.kind.File != "" && given.IsDirectory(): // the service would stay the mirror of that directory
		f.settings.File = filepath.Join(to, path.Base(from))
	}
	grows := f.kind.Whole && single.Shares() && !single.HasDirectory()
	target := claim{path: m.Status().Dir, directory: !f.kind.Shares(), grows: grows, fault: func() error { return checkWritable(m) }}
	return startService(env, f.fileFlags, &f.settings, name, from, to, target)
}

// openMirror makes the mirror of a prefix or a single value, in a place that is allowed. It sets f.kind. Faults name triggers that cannot
// run, beside others that can.
func openMirror(ctx context.Context, env *cli.Env, client *client.Client, prefix, dir string, f *mirrorOptions) (m *mirrors.Mirror, faults, err error) {
	set, s, err := mirrorSettings(env, prefix, dir, *f)
	if err != nil {
		return nil, nil, err
	}
	faults, err = f.addTriggers(env, set, &s)
	if err != nil {
		return nil, nil, err
	}
	if _, err := mirrors.New(set, mirrors.Source{Client: client}, s); err != nil { // before the agent is asked, which may be away
		return nil, nil, api.Errorf("usage", "%w", err)
	}
	f.kind, err = kindOf(ctx, client, set, s.StateDir, f)
	if e := api.ErrorOf(err); e != nil && e.Code == "usage" {
		err = e.WithHint("syncagent mirror %s %s", shell.Quote(prefix), shell.Quote(filepath.Join(filepath.Dir(dir), path.Base(prefix))))
	}
	if err != nil {
		return nil, nil, err
	}
	set.Name, s.Kind = cmp.Or(f.kind.File, set.Name), f.kind
	m, err = mirrors.New(set, mirrors.Source{Client: client}, s)
	if err != nil {
		return nil, nil, api.Errorf("usage", "%w", err)
	}
	if err := f.checkTarget(env, m.Status().Dir); err != nil {
		return nil, nil, explainForm(err, f)
	}
	if faults != nil {
		env.Note("some triggers are invalid and do not run: %v", faults)
	}
	return m, faults, nil
}

// mirrorSettings returns the settings that the flags make. It does not look at the disk.
func mirrorSettings(env *cli.Env, prefix, dir string, f mirrorOptions) (_ *config.MirrorConfig, s mirrors.Setup, err error) {
	set := f.settings
	s, err = newSetup(env, &f.fileFlags)
	if err != nil {
		return nil, s, err
	}
	target, err := filepath.Abs(dir)
	if err != nil {
		return nil, s, cli.ReadFailure("directory", dir, err)
	}
	set.SetTarget(target)
	set.Prefix, set.Name = prefix, target
	s.Pattern, s.OnValue = f.pattern, f.onValue
	if f.once || f.dryRun {
		s.WarnOnce = wavesWarner(env, set.Name)
	}
	if set.ConflictCopy {
		s.Host, err = os.Hostname()
		if err != nil {
			return nil, s, fmt.Errorf("name conflict copies: %w", err)
		}
	}
	return &set, s, nil
}

// addTriggers reads the triggers of a mirror into its setup. Faults name those that cannot run, beside others that can.
func (f *mirrorOptions) addTriggers(env *cli.Env, set *spec.Mirror, s *mirrors.Setup) (faults, err error) {
	if set.TriggersDir == "" {
		return nil, nil
	}
	s.Triggers, faults = trigger.Load(set.TriggersDir)
	if faults != nil && len(s.Triggers) == 0 {
		return nil, api.Errorf("bad_trigger", "%w", faults)
	}
	if faults != nil {
		s.Unread = faults.Error()
	}
	s.Triggers, err = f.self.Triggers(set, s.Triggers)
	if err != nil {
		return nil, err
	}
	for _, t := range s.Triggers { // it may be for another mirror with the same directory
		if !selfpath.Overlap(set.Prefix, t.Path) {
			env.Warn("trigger %s never runs here: %s is not mirrored", t.Name, t.Path)
		}
	}
	for _, name := range trigger.LeftOut(set.TriggersDir) {
		env.Warn("%s is no trigger for the dot in its name: name it NAME or NAME.json", filepath.Join(set.TriggersDir, name))
	}
	return faults, nil
}

// checkTarget is checkPlace for the directory or the one file of a mirror.
func (f *mirrorOptions) checkTarget(env *cli.Env, target string) error {
	stateDir, err := f.journalDir()
	if err != nil {
		return err
	}
	taken := []string{stateDir}
	if f.settings.TriggersDir != "" {
		taken = append(taken, f.settings.TriggersDir)
	}
	if f.kind.Shares() { // the files beside the configuration say what root runs
		taken = append(taken, filepath.Join(unit.Files, filepath.Base(f.kind.File)))
	}
	return checkPlace(env, target, taken...)
}

// checkPlace refuses files in a place that is taken, or that the agent of this host uses.
func checkPlace(env *cli.Env, path string, taken ...string) error {
	taken = append(taken, config.ServicesDir)
	if cfg, err := env.LoadConfig(nil); err == nil {
		taken = append(taken, cfg.OwnFiles()...)
	}
	if err := mirror.CheckDirs([]string{path}, taken); err != nil {
		return api.Errorf("usage", "%w", err)
	}
	return nil
}

// previewMirror prints what the mirror would change.
func previewMirror(ctx context.Context, env *cli.Env, m *mirrors.Mirror) error {
	steps, unmanaged, err := m.Preview(ctx)
	if err != nil {
		return mirrorFailure(err)
	}
	cli.ShowEach(env, steps, func(s mirror.Step) any { return stepJSON{string(s.Verb), s.Path, s.Reason} }, func() {
		for _, s := range steps {
			reason := ""
			if s.Reason != "" {
				reason = ": " + s.Reason
			}
			fmt.Fprintf(env.Stdout, "%s %s%s\n", s.Verb, s.Path, reason)
		}
	})
	for _, file := range unmanaged {
		env.Note("%q has no value, and stays unmanaged", file)
	}
	if slices.ContainsFunc(steps, func(s mirror.Step) bool { return s.Verb == mirror.Hold }) {
		return batch.WouldRefuse(api.Errorf("held", "it holds back the removals that are marked hold"))
	}
	if i := slices.IndexFunc(steps, m.Fails); i >= 0 {
		return api.Errorf("partly", "the real run will not mirror all paths, first %s: %s", steps[i].Path, steps[i].Reason)
	}
	return nil
}

// stepJSON is a line of mirror --dry-run.
type stepJSON struct {
	Verb   string `json:"verb"`
	Path   string `json:"path"`
	Reason string `json:"reason,omitempty"`
}

// mirrorFailure turns the error of a mirror into one with an exit code and a hint.
func mirrorFailure(err error) error {
	switch {
	case errors.Is(err, mirror.ErrHeld):
		return api.Errorf("held", "%w", err).
			WithHint("nothing was removed; to remove that many files, repeat with --max-delete 1")
	case errors.Is(err, mirror.ErrRetained):
		return api.Errorf("held", "%w", err).
			WithHint("nothing was removed; delete the files yourself if you do not need them; `syncagent acl revert SERIAL` restores a lost read right")
	case errors.Is(err, mirror.ErrNoGoodFiles):
		return api.Errorf("held", "%w", err).
			WithHint("repair the change, or start a mirror that has the last good files; without --waves, the command takes the newest values")
	case errors.Is(err, mirror.ErrHalted):
		halt, _ := errors.AsType[*mirror.HaltError](err)
		if halt.Behind != "" {
			return api.Errorf("halted", "%w", err).WithHint("write %s in place of %s", halt.Behind, halt.Dir)
		}
		return api.Errorf("halted", "%w", err).
			WithHint("restore the directory; or remove %s, so that the mirror starts over and treats all files there as foreign", halt.Journal)
	case errors.Is(err, mirror.ErrBusy):
		return api.Errorf(api.CodeInUse, "%w", err)
	case errors.Is(err, mirror.ErrIncomplete):
		return api.Errorf("partly", "%w", err)
	}
	return err
}
