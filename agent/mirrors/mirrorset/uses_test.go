package mirrorset

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/hostquestion"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

func TestG7_OnlyAReaderLearnsHowAHostUsesFiles(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts = w.hosts[:2]
		asker, h := w.hosts[0], w.hosts[1]
		w.boot(asker)
		w.boot(h)
		w.settle(map[string]string{"logo": "1"})
		paths := make([]string, state.MaxPaths+2) // the empty ones are not valid
		paths[1], paths[state.MaxPaths+1] = "/elsewhere", "/app/site"
		uses, err := asker.running().AskUses(w.t.Context(), h.key, paths)
		w.must(err)
		want := &apiv1.FileUse{Paths: []uint32{state.MaxPaths + 1}, Tests: state.TestsMirror | state.TestsCommand, Rollouts: !h.both}
		if h.template {
			want.Tests, want.Template = state.TestsTemplate|state.TestsCommand|state.TestsCheck, asker.running().states()[0].Template
		}
		if len(uses.GetList()) != 1 {
			w.t.Fatalf("%v, want one use", uses)
		}
		got := uses.GetList()[0]
		want.Definition, want.Live = got.GetDefinition(), got.GetLive()
		if !proto.Equal(got, want) || got.GetDefinition() == 0 || len(got.GetLive()) != 1 {
			w.t.Errorf("%v, want %v with a definition and a live version", uses, want)
		}

		answer := h.running().AnswerUses(record.KeyOf(mirrortest.Key("stranger")), &apiv1.UsesQuestion{Paths: []string{"/app/site"}})
		if answer == nil || len(answer.GetList()) > 0 {
			w.t.Errorf("a stranger learns %v", answer)
		}
	}, hostKind{service: true}, hostKind{both: true}, hostKind{template: true, check: true, service: true})
}

func TestG13_HostThatSaysNothingOfItsUsesHasNotAnswered(t *testing.T) {
	onlyReports := func(context.Context, record.PublicKey, []byte) ([]byte, error) {
		return proto.Marshal(&apiv1.HostReport{Ready: true})
	}
	s := &Set{o: Options{Store: mirrortest.ShownBy(mirrortest.LoneStore(t)), Ask: hostquestion.Over(onlyReports)}}
	if uses, err := s.AskUses(t.Context(), record.PublicKey{1}, []string{"/p/a"}); !errors.Is(err, gates.ErrUnanswered) {
		t.Errorf("its uses are {%v}: %v", uses, err)
	}
}
