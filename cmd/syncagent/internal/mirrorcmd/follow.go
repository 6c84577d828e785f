package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"syncagent/agent"
	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/agent/mirrors"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/pause"
	"syncagent/sync/trigger"
)

// This file has mirror and render where they run until they are stopped. They first look at the disk within mirrors.Start, so that a
// mount that hangs raises an alarm, and holds up neither the service manager nor a stop.

// startWait is how long a service manager waits for the files of a mirror. A host must start although its agent has none yet.
const startWait = 20 * time.Second

// triggersAgain is how often a mirror looks whether the invalid files of triggers have been repaired.
const triggersAgain = 2 * time.Second

// followPrefix keeps a directory, or the file of a single value, until ctx ends. Before is the mirror that it replaces, or nil.
func followPrefix(ctx context.Context, env *cli.Env, client *client.Client, prefix, dir string, f mirrorOptions, before *mirrors.Mirror) error {
	defer time.AfterFunc(startWait, agent.NotifyReady).Stop()
	if err := env.CheckNetwork(ctx, client); err != nil {
		return err
	}
	set, s, err := mirrorSettings(env, prefix, dir, f)
	if err != nil {
		return err
	}
	if set.TriggersDir != "" {
		s.Unread = "the service is starting"
	}
	standIn, err := mirrors.New(set, mirrors.Source{Client: client}, s)
	if err != nil {
		return api.Errorf("usage", "%w", err)
	}
	var faults error // of the files of triggers
	given := f
	isValue := make(chan struct{})
	f.onValue = func() { close(isValue) }
	name := newHostName(ctx, client, &f.fileFlags).recallFor(set.Target())
	m, err := mirrors.Start(ctx, ownAgent(env, client), standIn, func() (m *mirrors.Mirror, err error) {
		ownPrefix, ownDir := prefix, dir
		if err := f.onThisHost(name, &ownPrefix, &ownDir); err != nil {
			return nil, err
		}
		m, faults, err = openMirror(ctx, env, client, ownPrefix, ownDir, &f)
		return m, err
	})
	if name.awaitFirst(ctx, env, err) {
		return followPrefix(ctx, env, client, prefix, dir, given, before)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	m.TakeOver(before)
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	endReports := func() {}
	if name.used != "" {
		endReports = m.HandOver()
		go name.supersede(serving, m, stop)
	}
	if faults != nil {
		endReports = m.HandOver()
		go func() {
			if awaitRepair(serving, set.TriggersDir, faults) {
				stop(mirrors.ErrSuperseded)
			}
		}()
	}
	if f.kind.Open {
		endReports = m.HandOver()
		go func() {
			select {
			case <-isValue:
				stop(mirrors.ErrSuperseded)
			case <-serving.Done():
			}
		}()
	}
	defer endReports()
	if err := serveMirror(serving, env, client, m); err != nil || !errors.Is(context.Cause(serving), mirrors.ErrSuperseded) {
		return err
	}
	return followPrefix(ctx, env, client, prefix, dir, given, m)
}

// awaitRepair reports whether the invalid files of triggers in a directory have changed before ctx ends, and a mirror can start with them.
func awaitRepair(ctx context.Context, dir string, faults error) bool {
	for pause.For(ctx, triggersAgain) {
		specs, err := trigger.Load(dir)
		if err == nil || len(specs) > 0 && err.Error() != faults.Error() {
			return true
		}
	}
	return false
}

// followTemplate keeps the file of a template until ctx ends. Before is as for followPrefix.
func followTemplate(ctx context.Context, env *cli.Env, from, file string, f renderOptions, before *mirrors.Mirror) error {
	defer time.AfterFunc(startWait, agent.NotifyReady).Stop()
	t, store, err := templateFrom(env, from, file, f)
	if err != nil {
		return err
	}
	if err := env.CheckNetwork(ctx, store.Client); err != nil {
		return err
	}
	standIn, err := newTemplate(env, t, store, f)
	if err != nil {
		return err
	}
	name := newHostName(ctx, store.Client, &f.fileFlags).recallFor(file)
	m, err := mirrors.Start(ctx, ownAgent(env, store.Client), standIn, func() (*mirrors.Mirror, error) {
		own := *t
		if err := name.template(&own, &store); err != nil {
			return nil, err
		}
		if isSpecial(file) {
			return nil, cli.Usagef("--follow needs a regular file, which %s is not", file)
		}
		return openTemplate(env, own, store, f)
	})
	if name.awaitFirst(ctx, env, err) {
		return followTemplate(ctx, env, from, file, f, before)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	m.TakeOver(before)
	if name.used != "" {
		endReports := m.HandOver()
		defer endReports()
		go name.supersede(serving, m, stop)
	}
	if err := serveMirror(serving, env, store.Client, m); err != nil || !errors.Is(context.Cause(serving), mirrors.ErrSuperseded) {
		return err
	}
	return followTemplate(ctx, env, from, file, f, m)
}

// ownAgent returns the client if its agent is on this host, and else nil.
func ownAgent(env *cli.Env, client *client.Client) *client.Client {
	if env.Server.Address != "" {
		return nil
	}
	return client
}

// serveMirror runs a mirror until ctx ends, or the terminal is closed.
func serveMirror(ctx context.Context, env *cli.Env, client *client.Client, m *mirrors.Mirror) error {
	ctx, stop := untilHangup(ctx)
	defer stop()
	go func() {
		for !m.Filled() {
			if !pause.For(ctx, 50*time.Millisecond) {
				return
			}
		}
		agent.NotifyReady()
	}()
	return m.Serve(ctx, ownAgent(env, client))
}

// untilHangup returns a context that ends when the terminal of this process is closed. SIGHUP for another reason changes nothing:
// by that, programs with templates are told to read them again, which ours do by themselves.
func untilHangup(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	hup := make(chan os.Signal, 1)
	if hadTerminal := hasTerminal(); !signal.Ignored(syscall.SIGHUP) { // else nohup started it
		signal.Notify(hup, syscall.SIGHUP)
		go func() {
			for range hup {
				if hadTerminal && !hasTerminal() {
					cancel(mirrors.ErrHangup)
				}
			}
		}()
	}
	return ctx, func() { signal.Stop(hup); close(hup); cancel(nil) }
}

func hasTerminal() bool {
	f, err := os.OpenFile("/dev/tty", os.O_RDWR|syscall.O_NOCTTY, 0)
	return err == nil && f.Close() == nil
}
