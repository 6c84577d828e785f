package gates

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

func TestG14_NewDirectoryGetsWhatMostHostsRun(t *testing.T) {
	t.Parallel()
	peer := func(holds, unused string) witness {
		w := witness{sameRole: true, behind: map[string]record.Version{}, unused: map[string]bool{}}
		for path := range strings.FieldsSeq(holds) {
			w.behind[path] = record.Version{HLC: 1}
		}
		for path := range strings.FieldsSeq(unused) {
			w.unused[path] = true
		}
		return w
	}
	otherRole := func(w witness) witness { w.sameRole = false; return w }
	failing := func(w witness) witness { w.fails = true; return w }
	current, behind := peer("", ""), peer("site", "")
	for name, c := range map[string]struct {
		witnesses []witness
		want      string // the paths that get an earlier version
	}{
		"one straggler":                 {[]witness{behind, current, current}, ""},
		"only the first host":           {[]witness{current, behind, behind}, "site"},
		"as many of each":               {[]witness{current, behind}, "site"},
		"most do not use it":            {[]witness{behind, peer("", "site"), peer("", "site")}, "site"},
		"another role has passed it":    {[]witness{behind, otherRole(current), otherRole(current)}, "site"},
		"another role holds it back":    {[]witness{current, otherRole(behind)}, "site"},
		"a straggler among other roles": {[]witness{otherRole(behind), otherRole(current), otherRole(current)}, ""},
		"most have run half a write":    {[]witness{peer("cert key", ""), peer("", "key"), peer("", "key")}, "cert key"},
		"most hold half a write back":   {[]witness{peer("cert key", ""), peer("cert", "key"), peer("cert", "key")}, "cert key"},
		"each has a part":               {[]witness{peer("cert", "site"), peer("site", "cert")}, "cert site"},
		"failing hosts":                 {[]witness{failing(behind), failing(behind), current}, ""},
		"only a failing host uses it":   {[]witness{failing(behind), peer("", "site")}, "site"},
		"only its own role fails":       {[]witness{failing(behind), otherRole(current)}, "site"},
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(chooseFill(c.witnesses))), " "); got != c.want {
			t.Errorf("%s: it holds back %q, want %q", name, got, c.want)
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
		synctest.Test(t, func(t *testing.T) {
			store := mirrortest.LoneStore(t)
			mirrortest.Write(t, store, mirrortest.PutOp("site", "bad"))
			o := Options{Store: staging.Store{Store: store}, Log: quiet()}
			stored, err := state.StoredAt(o.Store, []string{site})
			if err != nil || stored[site].Version.IsZero() {
				t.Fatal(stored, err)
			}
			change := []mirror.Planned{{Path: site, Version: stored[site].Version}}
			witness := askedAbout(t, change)
			witness.Status.Prefix, witness.good.Known = c.prefix, true
			if c.holds {
				witness.good.Behind = change
			}
			o.Peers = func() []p2p.PeerStatus {
				return []p2p.PeerStatus{{Peer: record.KeyOf(mirrortest.Key("alone")), Member: true}}
			}
			settings := state.WaveSettings{Steps: wave.Steps{"1", "all"}, Tests: state.TestsMirror}
			o.Ask = func(context.Context, record.PublicKey, *apiv1.HostQuestion) (*apiv1.HostAnswer, error) {
				q := &apiv1.FillQuestion{Waves: settings.Steps, Tests: settings.Tests, Prefixes: []string{"/app"}}
				mayRead := func(string) bool { return true }
				answer, err := witness.memory.withStop(o.Store, answerFill(witness.forFill(), q, mayRead), q, mayRead)
				return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Fill{Fill: answer}}, err
			}
			gate := New(o, filepath.Join(t.TempDir(), "waves")).NewGate("", settings)
			stopped := stop{Host: gate.place(o.Store.Self()), Steps: settings.Steps, Tests: settings.Tests, Change: savedChangeOf(change)}
			gate.memory.noteStop(stopped, c.askerKnows)
			witness.memory.noteStop(stopped, c.witnessKnows)

			differs, known, err := gate.running(t.Context(), []string{"/app"}, nil, roleOf(gate.Tests, ""), nil)
			if _, withheld := differs[site]; known != c.known || (err == nil) != c.known || withheld != c.holds {
				t.Errorf("%s: differs %v, known %t, error %v", name, differs, known, err)
			}
		})
	}
}
