package unit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/systemd"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/template"
)

// Printf prints a message for the operator.
type Printf func(format string, args ...any)

// Remove stops a service and removes its settings. The files that it wrote stay, except a mirror's files with a TTL. Other mirrors may have
// their place. It returns how many files it has removed.
func (s *Stored) Remove(ctx context.Context, warn Printf) (removed int, err error) {
	if err := Disable(ctx, s.Unit()); err != nil {
		return 0, err
	}
	state := s.StateDir()
	if err := s.dropGenerations(state); err != nil { // first: while the settings are there, the command can be repeated
		return 0, api.Errorf("file", "%s is stopped, but old copies of its files remain: %w", s.Unit(), err).
			WithHint("fix that, and run this command again")
	}
	removed, err = s.removeExpiring(state)
	if err != nil {
		return 0, api.Errorf("file", "%s is stopped, but files with a TTL may remain: %w", s.Unit(), err).
			WithHint("fix that, and run this command again")
	}
	if s.Kind == Render {
		s.nameExpiring(warn, state)
	}
	s.EndClaim(warn, state)
	if err := s.RemoveSettings(); err != nil {
		return 0, fmt.Errorf("remove the settings of %s: %w", s.Unit(), err)
	}
	return removed, nil
}

// removeExpiring removes the files with a TTL of a stopped mirror. One that publishes may have their only copy.
func (s *Stored) removeExpiring(state string) (removed int, err error) {
	m, isMirror := s.Settings.Entry.(*spec.Mirror)
	if !isMirror || m.Mode != spec.Pull {
		return 0, nil
	}
	for _, target := range s.Reported() {
		n, failed := mirror.RemoveExpiring(state, path.Clean(s.From), target)
		removed += n
		err = errors.Join(err, failed)
	}
	return removed, err
}

// nameExpiring warns of the values with a TTL in the file of a stopped template. An application may not start without that file.
func (s *Service) nameExpiring(warn Printf, state string) {
	var paths []string
	for _, destination := range s.Reported() {
		paths = append(paths, template.WithTTL(template.MemoryFile(state, destination))...)
	}
	if len(paths) > 0 {
		warn("%s has values with a TTL, which will not expire there any more: %s; edit or remove the file", s.To,
			strings.Join(slices.Compact(slices.Sorted(slices.Values(paths))), ", "))
	}
}

// Disable stops a unit for good.
func Disable(ctx context.Context, name string) error {
	if _, err := systemd.Ctl(ctx, "--quiet", "disable", "--now", name); err != nil {
		return err
	}
	_, _ = systemd.Ctl(ctx, "reset-failed", name) // if it has failed: it is no fault of this host any more
	return nil
}

// ReportEnd tells the agent that the unit which kept these directories has ended on purpose. Otherwise the agent would miss it.
func ReportEnd(ctx context.Context, agent *client.Client, name string, dirs ...string) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	present, _ := ReadAll() // callers have read them before
	for _, dir := range dirs {
		if slices.ContainsFunc(present, func(s Stored) bool { return s.To == dir && s.Unit() != name }) {
			continue // the agent must still miss that one while it is stopped
		}
		gone := &apiv1.ReportMirrorRequest{Id: name[:min(len(name), maxReportID)], Ended: true, Mirror: &apiv1.Mirror{Prefix: "/", Dir: dir}}
		if _, err := agent.Mirrors.ReportMirror(ctx, connect.NewRequest(gone)); err != nil {
			return err
		}
	}
	return nil
}

// reportTimeout is how long ReportEnd waits for the agent.
const reportTimeout = 30 * time.Second

// maxReportID is the longest ID that an agent takes, in bytes. The name of a unit may be longer.
const maxReportID = 64

// JournalsBelow returns the default of --state-dir for a value of XDG_STATE_HOME.
func JournalsBelow(stateHome string) string { return filepath.Join(stateHome, "syncagent", "mirrors") }

// DefaultState returns the state directory of a service that has no --state-dir. The units set XDG_STATE_HOME.
func (s *Service) DefaultState() string {
	if s.Kind == Render {
		return JournalsBelow(filepath.Join(RenderState, s.Name))
	}
	return JournalsBelow(filepath.Join(State, s.Name))
}

// StateDir returns the state directory of the service.
func (s *Stored) StateDir() string { return cmp.Or(s.Settings.StateDir, s.DefaultState()) }

// dropGenerations removes the old generations of a stopped service.
func (s *Service) dropGenerations(state string) (err error) {
	if s.Kind != Mirror {
		return nil
	}
	for _, dir := range s.Reported() {
		err = errors.Join(err, mirror.DropGenerations(state, dir))
	}
	return err
}

// EndClaim lets other mirrors have the directory or file of a stopped service. It only warns of a failure: a broken disk must not keep a
// service from being removed.
func (s *Service) EndClaim(warn Printf, state string) {
	source := ""
	if s.Kind == Mirror {
		source = path.Clean(s.From)
	}
	for _, target := range s.Reported() {
		if err := mirror.EndClaim(state, source, target); err != nil {
			warn("the marker of %s may still keep other mirrors out: %v", target, err)
		}
	}
}
