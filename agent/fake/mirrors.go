package fake

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/internal/erasure"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// NoMirrors is the fleet.Mirrors of a host without any.
type NoMirrors struct{}

// Status implements fleet.Mirrors.
func (NoMirrors) Status() ([]*apiv1.Mirror, []*apiv1.Trigger) { return nil, nil }

// TriggerRuns implements fleet.Mirrors.
func (NoMirrors) TriggerRuns() int64 { return 0 }

// Ask implements fleet.Mirrors.
func (NoMirrors) Ask([]progress.PathVersion) {}

// Report implements fleet.Mirrors.
func (NoMirrors) Report(context.Context, *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	return &apiv1.ReportMirrorResponse{}, nil
}

// Rest implements fleet.Mirrors.
func (NoMirrors) Rest(context.Context, string, <-chan error) {}

// Confirm implements fleet.Mirrors.
func (NoMirrors) Confirm(context.Context, *apiv1.ConfirmMirrorRequest, func(string) bool) (*apiv1.ConfirmMirrorResponse, error) {
	return &apiv1.ConfirmMirrorResponse{}, nil
}

// Reset implements fleet.Mirrors.
func (NoMirrors) Reset(context.Context, string, bool) (*apiv1.ResetMirrorResponse, error) {
	return &apiv1.ResetMirrorResponse{}, nil
}

// Progress implements fleet.Mirrors.
func (NoMirrors) Progress(progress.PathVersion, record.Version, bool) fleet.MirrorProgress {
	return fleet.MirrorProgress{}
}

// Hurry implements fleet.Mirrors.
func (NoMirrors) Hurry([]progress.PathVersion) {}

// Conflicts implements fleet.Mirrors.
func (NoMirrors) Conflicts() ([]*apiv1.Alarm, uint64) { return nil, 0 }

// Stopped implements fleet.Mirrors.
func (NoMirrors) Stopped() []*apiv1.StoppedMirror { return nil }

// SingleValues implements fleet.Mirrors.
func (NoMirrors) SingleValues() map[string]string { return nil }

// AskActivity implements fleet.Mirrors.
func (NoMirrors) AskActivity(context.Context, record.PublicKey, []progress.PathVersion) (holdup.Reason, *apiv1.MirrorActivity) {
	return holdup.Reason{}, nil
}

// AskUses implements fleet.Mirrors.
func (NoMirrors) AskUses(context.Context, record.PublicKey, []string) (*apiv1.FileUses, error) {
	return &apiv1.FileUses{}, nil
}

// LeaveLocks implements fleet.Mirrors.
func (NoMirrors) LeaveLocks(context.Context) (stay func(), err error) { return func() {}, nil }

// Erasing implements fleet.Mirrors.
func (NoMirrors) Erasing(context.Context, []erasure.Item, []record.Tag) []erasure.Obstacle {
	return nil
}

// SampleMirrors has one mirror that works and one that fails.
type SampleMirrors struct{ NoMirrors }

// Status implements fleet.Mirrors.
func (SampleMirrors) Status() ([]*apiv1.Mirror, []*apiv1.Trigger) {
	exit := int32(1)
	return []*apiv1.Mirror{
		{Name: "certs", Prefix: "/certs", Dir: "/etc/ssl/synced", State: "ok", Files: 12},
		{Name: "nginx", Prefix: "/nginx", Dir: "/etc/nginx/conf.d", State: "failing", Files: 7, Pending: 1, LastError: "read-only file system"},
	}, []*apiv1.Trigger{{Path: "/nginx", Command: "nginx -s reload", Runs: 4, LastExit: &exit, LastOutput: "unknown directive", SplayMs: 5000}}
}
