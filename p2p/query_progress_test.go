package p2p

import (
	"bytes"
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// TestFollow: a peer reports a version when it has it and not before, to more callers than there are streams, too. A version that
// is stuck ends the waiting, and so does the end of the context.
func TestFollow(t *testing.T) {
	t.Parallel()
	hs := cluster(t, 3)
	a, peers := hs[0], []record.PublicKey{hs[1].self, hs[2].self}
	next := record.Version{HLC: record.HLC(a.blockCount() + 1)} // held as soon as there is one block more
	placed := func(path string, v record.Version) []progress.PathVersion {
		return []progress.PathVersion{{Path: path, Version: v}}
	}
	var all sync.WaitGroup
	for range 3 * limits.Questions {
		for i, peer := range peers {
			all.Go(func() {
				p, err := a.node.Follow(t.Context(), peer, placed("/x", next), progress.StageTriggered)
				if err != nil || !p.Done(progress.StageTriggered) || p.Of[0].Shown != next || hs[i+1].blockCount() < int(next.HLC) {
					t.Errorf("%+v, %v", p, err)
				}
			})
		}
	}
	a.publish([]byte("x"), "/x")
	all.Wait()

	never := record.Version{HLC: next.HLC + 100}
	if p, err := a.node.Follow(t.Context(), peers[0], placed("/bad/x", never), progress.StageStored); err != nil || p.Fault.String() != "fault of /bad/x" {
		t.Errorf("a fault: %+v, %v", p, err)
	}
	if p, err := a.node.Follow(t.Context(), peers[0], placed("/none", never), progress.StageMirrored); err != nil || !p.Of[0].Unmirrored {
		t.Errorf("no mirror: %+v, %v", p, err)
	}
	if p, err := a.node.Follow(t.Context(), peers[0], placed("/x", never), progress.StageNone); err != nil || p.Of[0].Stage != progress.StageNone {
		t.Errorf("how it stands: %+v, %v", p, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), progressHold+200*time.Millisecond)
	defer cancel()
	// The last answer is returned if there was time for one.
	if p, err := a.node.Follow(ctx, peers[0], placed("/x", never), progress.StageStored); ctx.Err() == nil || err == nil && p.Of[0].Stage != progress.StageNone {
		t.Errorf("time is over: %v, %+v, %v", ctx.Err(), p, err)
	}
	if _, err := a.node.Follow(ctx, record.KeyOf(testKey(t)), placed("/x", next), progress.StageStored); err == nil {
		t.Error("a stranger answered")
	}
}

// TestG10_ProgressGarbage: a malformed question ends the stream.
func TestG10_ProgressGarbage(t *testing.T) {
	hs := cluster(t, 2)
	good := codec.EncodeQuestion(progress.StageStored, []progress.PathVersion{{Path: "/x", Version: record.Version{}}})
	for _, payload := range [][]byte{
		nil, {9}, good[:len(good)-1], append(bytes.Clone(good), 0), codec.EncodeQuestion(progress.StageStored, []progress.PathVersion{{Path: "x//y", Version: record.Version{}}}),
		codec.EncodeQuestion(progress.StageStored, make([]progress.PathVersion, codec.MaxPathVersions+1)),
	} {
		f := sneak(t, hs[1], hs[0], protoSync)
		if err := f.Write(codec.FrameProgress, payload); err != nil {
			t.Fatal(err)
		}
		if kind, _, err := f.Read(time.Minute); err == nil || err == io.EOF {
			t.Errorf("%d bytes: answered by frame %d, %v", len(payload), kind, err)
		}
	}
}

// A look at many paths costs milliseconds, which a host that is busy mirroring them needs for that.
func TestQuestionOfManyPathsTakesFewLooks(t *testing.T) {
	looks := func(paths int) (n int) {
		for passed := time.Duration(0); passed < progressHold; passed += progress.NextLook(passed, paths) {
			n++
		}
		return n
	}
	if n := looks(codec.MaxPathVersions); n > 10 {
		t.Errorf("%d looks at %d paths", n, codec.MaxPathVersions)
	}
	if first := progress.NextLook(0, 1); first != progress.MinPause {
		t.Errorf("a single path waits for %s", first)
	}
}
