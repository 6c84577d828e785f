package mirrors

import (
	"context"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/staging"
	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

func TestG14_NewDirectoryGetsWhatMostHostsRun(t *testing.T) {
	t.Parallel()
	had := record.Version{HLC: 1}
	var current, behind []mirror.Planned = nil, []mirror.Planned{{Path: "/app/site", Had: had}}
	for name, c := range map[string]struct {
		answers [][]mirror.Planned
		want    record.Version // zero: that of the store
	}{
		"one straggler":       {[][]mirror.Planned{behind, current, current}, record.Version{}},
		"only the first host": {[][]mirror.Planned{current, behind, behind}, had},
		"as many of each":     {[][]mirror.Planned{current, behind}, had},
	} {
		if got := commonest(c.answers)["/app/site"]; got != c.want {
			t.Errorf("%s: it gets %v, want %v", name, got, c.want)
		}
	}
}

func TestG14_MirrorOfAPartDoesNotVouchForAStoppedChange(t *testing.T) {
	const site = "/app/site"
	for name, c := range map[string]struct {
		prefix                   string // of the only mirror that answers
		holds                    bool   // it holds the change back
		askerKnows, witnessKnows bool   // of the stop
		known                    bool
	}{
		"no stop":                 {prefix: "/app/sub", known: true},
		"the asker knows of it":   {prefix: "/app/sub", askerKnows: true},
		"the witness knows of it": {prefix: "/app/sub", witnessKnows: true},
		"the part has the change": {prefix: site, holds: true, askerKnows: true, witnessKnows: true, known: true},
		"the whole has passed it": {prefix: "/app", askerKnows: true, witnessKnows: true, known: true},
	} {
		bubble.Test(t, func(t *testing.T) {
			w := worldOf(t, 1, nil)
			w.badSite()
			o := Options{Store: staging.Store{Store: w.store}, Log: quiet()}
			stored, err := storedAt(o.Store, []string{site})
			if err != nil || stored[site].version.IsZero() {
				t.Fatal(stored, err)
			}
			change := []mirror.Planned{{Path: site, Version: stored[site].version}}
			witness := askedAbout(t, change)
			witness.status.Prefix, witness.good.known = c.prefix, true
			if c.holds {
				witness.good.behind = change
			}
			o.Peers = func() []p2p.PeerStatus {
				return []p2p.PeerStatus{{Peer: record.KeyOf(simKey("operator")), Member: true}}
			}
			settings := waveSettings{Steps: wave.Steps{"1", "all"}, Tests: testsMirror}
			o.Ask = func(context.Context, record.PublicKey, []byte) ([]byte, error) {
				q := &apiv1.WaveQuestion{Waves: settings.Steps, Tests: settings.Tests, Prefixes: []string{"/app"}}
				mayRead := func(string) bool { return true }
				answer, err := witness.memory.withStop(o.Store, answerFill(witness.states(), q, mayRead), q, mayRead)
				if err != nil {
					return nil, err
				}
				return proto.Marshal(&apiv1.HostReport{Wave: answer})
			}
			gate := newWaves(o, filepath.Join(t.TempDir(), "waves")).newGate("", settings)
			stopped := stop{Host: gate.place(o.Store.Self()), Steps: settings.Steps, Tests: settings.Tests, Change: savedChangeOf(change)}
			gate.memory.noteStop(stopped, c.askerKnows)
			witness.memory.noteStop(stopped, c.witnessKnows)

			differs, known, err := gate.running(t.Context(), []string{"/app"}, nil)
			if _, withheld := differs[site]; known != c.known || (err == nil) != c.known || withheld != c.holds {
				t.Errorf("%s: differs %v, known %t, error %v", name, differs, known, err)
			}
		})
	}
}
