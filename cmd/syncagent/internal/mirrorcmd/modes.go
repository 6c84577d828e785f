package mirrorcmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// This file says where files get other modes than the user is likely to expect.

const groupReads = 0o040

// modeNotice prints a message about the stored mode of a value if it applies, and reports whether it has.
type modeNotice func(e *apiv1.Entry, stored fs.FileMode) bool

// warnOfStoredModes names the first value of each kind whose stored mode defeats the settings, or closes a file that is open.
func warnOfStoredModes(ctx context.Context, env *cli.Env, agent *client.Client, f *mirrorOptions, m *mirrors.Mirror) {
	var notices []modeNotice
	if f.settings.Group != "" && f.settings.FileMode&groupReads != 0 {
		notices = append(notices, closedToGroup(env, &f.settings))
	}
	switch {
	case f.settings.Mode == string(mirror.ModePush), env.Quiet: // cron would mail it at every run
	case filemode.Private(f.settings.FileMode): // the user wants private files
	case f.dryRun || f.service != "": // any other run logs it
		notices = append(notices, closedToAll(env, m.Mirror.Status()))
	}
	if len(notices) == 0 {
		return
	}
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	_, _ = agent.Entries(ctx, &apiv1.ListRequest{Prefix: m.Status().Prefix}, func(e *apiv1.Entry) error { // the mirror reports a failure
		if e.GetMode() != 0 && m.Takes(e.GetPath()) {
			notices = slices.DeleteFunc(notices, func(notice modeNotice) bool { return notice(e, fs.FileMode(e.GetMode())) })
		}
		if len(notices) == 0 {
			return fs.SkipAll
		}
		return nil
	})
}

func closedToGroup(env *cli.Env, settings *config.MirrorConfig) modeNotice {
	return func(e *apiv1.Entry, stored fs.FileMode) bool {
		if stored&groupReads != 0 || (e.GetRecognised() && filemode.KeepsOthersOut(fs.FileMode(settings.FileMode))) {
			return false
		}
		env.Warn("the group %s cannot read %s: its stored mode %04o is stricter than --file-mode", settings.Group, e.GetPath(), stored)
		env.Hint("put {{ key %q }} into a file TEMPLATE, and run: syncagent render TEMPLATE FILE --service NAME --group %s --file-mode %s",
			e.GetPath(), shell.Quote(settings.Group), shell.Quote(settings.FileMode.String()))
		return true
	}
}

func closedToAll(env *cli.Env, of mirror.Status) modeNotice {
	return func(e *apiv1.Entry, stored fs.FileMode) bool {
		if !filemode.KeepsOthersOut(stored) {
			return false
		}
		file := filepath.Join(of.Dir, record.Relative(of.Prefix, e.GetPath()))
		before, isPublic := publicMode(file)
		if isPublic {
			env.Note("%s", filemode.PrivateChange{Path: file, From: before, To: stored, Value: e.GetPath()})
		}
		return isPublic
	}
}

// publicMode returns the mode of a file; false unless it is a regular one that everyone can read.
func publicMode(file string) (fs.FileMode, bool) {
	info, err := os.Stat(file)
	if err != nil {
		return 0, false
	}
	return info.Mode().Perm(), info.Mode().IsRegular() && !filemode.KeepsOthersOut(info.Mode())
}

// tryTemplate renders the template of a new service, and reports whether it has to wait for values. It refuses a service whose file
// cannot get a right mode. After any other failure the service starts, and says why.
func tryTemplate(ctx context.Context, env *cli.Env, t *config.TemplateConfig, store mirrors.Source, file string) (lacksValues bool, _ error) {
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	_, err := mirrors.TemplateSource(t, file, store).Render(ctx)
	if errors.Is(err, template.ErrMode) {
		return false, api.Errorf(api.CodePrecondition, "%w", err)
	}
	_, missing := errors.AsType[*template.MissingError](err)
	return missing || errors.Is(err, mirror.ErrDenied) || checkRendering(ctx, env, t, store) != nil, nil
}
