package fleet_test

import (
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// stoppedSingle is a host whose mirror of one value below /p has stopped.
type stoppedSingle struct {
	fake.NoMirrors
	path string
}

func (stoppedSingle) Status() ([]*apiv1.Mirror, []*apiv1.Trigger) {
	return []*apiv1.Mirror{{Name: "file", Prefix: "/p", State: "gone"}}, nil
}

func (m stoppedSingle) Stopped() []*apiv1.StoppedMirror {
	return []*apiv1.StoppedMirror{{Prefix: m.path, Since: timestamppb.Now()}}
}

func (m stoppedSingle) SingleValues() map[string]string { return map[string]string{"file": m.path} }

func TestStoppedSingleFileConfirmsOnlyItsOwnRemoval(t *testing.T) {
	const deleted = "/p/x"
	version := record.Version{HLC: 1}
	asker, err := record.ParsePublicKey(fake.SamplePeers["web2"])
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ value, askerReads, alarm string }{
		{deleted, "/", alarmcode.MirrorGone},
		{"/p/hosts", "/", alarmcode.MirrorGone},
		{"/p/hosts", "/", alarmcode.MirrorStalled},
		{"/p/hosts", deleted, alarmcode.MirrorGone},
	} {
		synctest.Test(t, func(t *testing.T) {
			others := &reporting{stage: progress.StageStored}
			h := newHost(t, others)
			h.store.InForce = fake.Policy(2, c.askerReads)
			h.store.Events = []crdtstore.Event{{Type: crdtstore.EventDelete, Item: crdtstore.Item{Path: deleted, Version: version}}}
			other := h.own
			other.Mirrors = stoppedSingle{path: c.value}
			other.Alarms.Raise(c.alarm, "file", "it does not run")
			others.report = other.Report(asker)
			request := &apiv1.WaitRequest{Path: deleted, Version: version.String(), Stage: apiv1.Stage(progress.StageMirrored), Unchanged: true}
			r, err := h.Wait(asAgent(t), connect.NewRequest(request))
			if err != nil || r.Msg.GetDone() != (c.value == deleted) {
				t.Errorf("%+v: %v, %v", c, r, err)
			}
		})
	}
}
