package fleet_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/internal/fake"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
	"syncagent/internal/progress"
)

// someWrites is a host that has written so many values.
type someWrites int

func (someWrites) Leave(context.Context) error { return nil }

func (n someWrites) OwnWrites(_ context.Context, fn func([]crdtstore.Item) bool) error {
	for i := range int(n) {
		if !fn([]crdtstore.Item{{Path: fmt.Sprint("/out/", i)}}) {
			break
		}
	}
	return nil
}

// slowReader is a network in which one member has all values from some time on. The others never answer.
type slowReader struct {
	fake.SampleNetwork
	has time.Time
}

func (n *slowReader) Follow(ctx context.Context, peer record.PublicKey, of []progress.PathVersion, want progress.Stage) (progress.Progress, error) {
	if peer.String() != fake.SamplePeers["db1"] {
		return n.SampleNetwork.Follow(ctx, peer, of, want)
	}
	p := progress.Progress{Of: make([]progress.Reached, len(of))}
	for i := range of {
		if of[i].Path != "/out/299" || !time.Now().Before(n.has) {
			p.Of[i].Stage = progress.StageStored
		}
	}
	return p, nil
}

func TestG1_StopWaitsUntilAReaderHasTheWrites(t *testing.T) {
	for _, c := range []struct {
		after, least, most time.Duration
		handedOver         bool
	}{{0, 0, time.Second / 2, true}, {time.Second, time.Second, 2 * time.Second, true}, {time.Hour, 3 * time.Second, 3 * time.Second, false}} {
		bubble.Test(t, func(t *testing.T) {
			began := time.Now()
			h := newHost(t, &slowReader{has: began.Add(c.after)})
			h.own.Leaver = someWrites(300)
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			err := h.own.BeforeStop(ctx)
			if took := time.Since(began); (err == nil) != c.handedOver || took < c.least || took > c.most {
				t.Errorf("a reader has all after %s: the stop took %s, with the error %v", c.after, took, err)
			}
		})
	}
}

// olderMembers is a network whose reports have no field of this release.
type olderMembers struct{ fake.SampleNetwork }

func (*olderMembers) Report(context.Context, record.PublicKey) ([]byte, error) { return nil, nil }

// TestStopDoesNotWaitForWhatEarlierReleasesNeverSay: they do not confirm that the place of an invited host is free.
func TestStopDoesNotWaitForWhatEarlierReleasesNeverSay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h, began, invitation := newHost(t, &olderMembers{}), time.Now(), record.PublicKey{7}
		file, err := acl.Parse(fmt.Appendf(nil, "syncagent-policy 1\nidentity db1 %s\nidentity invite %s\nretired %[2]s 2100-01-01T00:00:00Z\n"+
			"group @all db1\n@all peer\ninvite /.sys/invite/@all/20d/1 write\n", fake.SamplePeers["db1"], invitation))
		if err != nil {
			t.Fatal(err)
		}
		seen := []record.Sighting{{By: invitation, Host: h.own.Self, At: record.HLCFromMilli(began.UnixMilli())}}
		h.store.InForce = acl.CompileFile(record.NetworkID{}, file).WithHosts(record.NetworkID{}, seen, acl.Observer{Self: h.own.Self, Now: began})
		h.own.Leaver = someWrites(0)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := h.own.BeforeStop(ctx); err != nil || time.Since(began) > time.Second || !h.store.InForce.Member(h.own.Self) {
			t.Errorf("the stop took %s, with the error %v", time.Since(began), err)
		}
	})
}
