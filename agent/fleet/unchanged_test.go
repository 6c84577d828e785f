package fleet_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// reporting is a network whose members all send one report, and have all versions at one stage.
type reporting struct {
	fake.SampleNetwork
	report    []byte // nil: they do not answer
	stage     progress.Stage
	questions atomic.Int64
}

func (n *reporting) Report(context.Context, record.PublicKey) ([]byte, error) {
	if n.report == nil {
		return nil, p2p.ErrNotConnected
	}
	return n.report, nil
}

func (n *reporting) Follow(_ context.Context, _ record.PublicKey, of []progress.PathVersion, _ progress.Stage) (progress.Progress, error) {
	n.questions.Add(1)
	return progress.Progress{Of: slices.Repeat([]progress.Reached{{Stage: n.stage}}, len(of))}, nil
}

func TestWaitForUnchangedAsksOnlyWhatIsInDoubt(t *testing.T) {
	const stored, mirrored, triggered = progress.StageStored, progress.StageMirrored, progress.StageTriggered
	version := record.Version{HLC: 1}
	alarm := func(code string, afterWrite time.Duration) *apiv1.HostReport {
		return &apiv1.HostReport{Alarms: []*apiv1.Alarm{{Code: code, Since: timestamppb.New(version.HLC.Time().Add(afterWrite))}}}
	}
	stopped := func(m *apiv1.StoppedMirror) *apiv1.HostReport {
		m.Since = timestamppb.New(version.HLC.Time().Add(time.Hour))
		return &apiv1.HostReport{StoppedMirrors: []*apiv1.StoppedMirror{m}}
	}
	for name, c := range map[string]struct {
		report      *apiv1.HostReport
		has, want   progress.Stage
		copies      int32
		deleted     bool
		asks, fails bool
	}{
		"silent":              {want: triggered},
		"healthy":             {report: &apiv1.HostReport{}, want: triggered},
		"deleted file stays":  {report: &apiv1.HostReport{}, deleted: true, has: stored, want: mirrored, asks: true, fails: true},
		"deleted file gone":   {report: &apiv1.HostReport{}, deleted: true, has: mirrored, want: mirrored, asks: true},
		"delete only stored":  {report: &apiv1.HostReport{}, deleted: true},
		"delete and silent":   {deleted: true, want: mirrored},
		"delete and stopped":  {report: stopped(&apiv1.StoppedMirror{Prefix: "/"}), deleted: true, has: stored, want: mirrored},
		"lacks it":            {report: &apiv1.HostReport{MissingEntries: 1}, asks: true, fails: true},
		"lacks another":       {report: &apiv1.HostReport{MissingEntries: 1}, has: stored, want: triggered, asks: true},
		"lacks blocks":        {report: &apiv1.HostReport{Blocks: -1}, asks: true, fails: true},
		"copy not required":   {report: &apiv1.HostReport{MissingEntries: 1}, copies: 1, asks: true},
		"copy required":       {report: &apiv1.HostReport{MissingEntries: 1}, copies: 2, asks: true, fails: true},
		"mirror behind":       {report: &apiv1.HostReport{FilesBehind: []string{"/p"}}, has: stored, want: mirrored, asks: true, fails: true},
		"other mirror behind": {report: &apiv1.HostReport{FilesBehind: []string{"/q"}}, want: mirrored},
		"command behind":      {report: &apiv1.HostReport{CommandsBehind: []string{"/p"}}, has: mirrored, want: triggered, asks: true, fails: true},
		"earlier release":     {report: alarm(alarmcode.TriggerFailed, time.Hour), has: mirrored, want: triggered, asks: true, fails: true},
		"stopped behind":      {report: stopped(&apiv1.StoppedMirror{FilesBehind: true}), has: stored, want: mirrored, asks: true, fails: true},
		"stopped refusing":    {report: stopped(&apiv1.StoppedMirror{Refused: true}), has: stored, want: triggered, asks: true, fails: true},
		"stopped with files":  {report: stopped(&apiv1.StoppedMirror{Refused: true}), has: stored, want: mirrored},
		"stopped after":       {report: alarm(alarmcode.MirrorGone, time.Hour), has: stored, want: mirrored},
		"paused at some time": {report: alarm(alarmcode.MirrorPaused, time.Hour), has: stored, want: mirrored, asks: true, fails: true},
		"stopped before":      {report: alarm(alarmcode.MirrorGone, -time.Hour), has: stored, want: mirrored, asks: true, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			others := &reporting{stage: c.has}
			h := newHost(t, others)
			if c.deleted {
				h.store.Events = []crdtstore.Event{{Type: crdtstore.EventDelete, Item: crdtstore.Item{Path: "/p/x", Version: version}}}
			}
			if c.report != nil {
				differences, _ := proto.Marshal(c.report)
				others.report = append(h.own.Report(h.own.Self), differences...) // later fields win
			}
			request := &apiv1.WaitRequest{Path: "/p/x", Version: version.String(), Stage: apiv1.Stage(c.want), Agents: c.copies, Unchanged: true}
			r, err := h.Wait(asAgent(t), connect.NewRequest(request))
			if err != nil {
				t.Fatal(err)
			}
			if asked := others.questions.Load() > 0; asked != c.asks || r.Msg.GetDone() == c.fails {
				t.Errorf("%s: asked %t, %v", name, asked, r.Msg)
			}
		})
	}
}
