package hostquestion

import (
	"context"
	"errors"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

var asker, member = record.PublicKey{1}, record.PublicKey{2}

// stub is all handlers of a host. It answers from answer, and records what it is called with.
type stub struct {
	answer  *apiv1.HostAnswer
	got     []proto.Message
	running bool
}

func (s *stub) handlers() Handlers { return Handlers{Waves: s, Mirrors: s, Values: s} }

func (s *stub) take(from record.PublicKey, m proto.Message) *apiv1.HostAnswer {
	if from == asker {
		s.got = append(s.got, m)
	}
	return s.answer
}

func (s *stub) AnswerChange(from record.PublicKey, q *apiv1.ChangeQuestion) *apiv1.WaveAnswer {
	return s.take(from, q).GetChange()
}

func (s *stub) AnswerWrites(from record.PublicKey, q *apiv1.WritesQuestion) *apiv1.WritesAnswer {
	return s.take(from, q).GetWrites()
}

func (s *stub) AnswerFill(from record.PublicKey, q *apiv1.FillQuestion) *apiv1.FillAnswer {
	return s.take(from, q).GetFill()
}

func (s *stub) AnswerActivity(from record.PublicKey, q *apiv1.ActivityQuestion) *apiv1.ActivityAnswer {
	return s.take(from, q).GetActivity()
}

func (s *stub) AnswerUses(from record.PublicKey, q *apiv1.UsesQuestion) *apiv1.FileUses {
	return s.take(from, q).GetUses()
}

func (s *stub) AnswerDeletes(from record.PublicKey, q *apiv1.DeletesQuestion) *apiv1.DeletesAnswer {
	return s.take(from, q).GetDeletes()
}

func (s *stub) AnswerErasure(from record.PublicKey, q *apiv1.ErasureQuestion) *apiv1.ErasureAnswer {
	return s.take(from, q).GetErasure()
}

func (s *stub) AnswerModes(from record.PublicKey, q *apiv1.ModesQuestion) *apiv1.ModesAnswer {
	return s.take(from, q).GetModes()
}

func (s *stub) NoteRefusal(from record.PublicKey, n *apiv1.RefusalNotice) error {
	if s.take(from, n).GetNone() != apiv1.HostAnswer_NONE_NOTED {
		return errors.New("invalid")
	}
	return nil
}

func (s *stub) NoteNews(n *apiv1.NewsNotice)       { s.take(asker, n) }
func (s *stub) NoteShutdown(from record.PublicKey) { s.take(from, &apiv1.ShutdownNotice{}) }
func (s *stub) NoteLeft(from record.PublicKey)     { s.take(from, &apiv1.LeftNotice{}) }
func (s *stub) NoteRunning(from record.PublicKey)  { s.running = from == asker }

// carry is the Transport to the host.
func (s *stub) carry(_ context.Context, _ record.PublicKey, question []byte) ([]byte, error) {
	return s.handlers().Answer(asker, question), nil
}

// wantCall requires that exactly the handler of a question has been called, with that question.
func (s *stub) wantCall(t *testing.T, q *apiv1.HostQuestion) {
	t.Helper()
	field := q.ProtoReflect().WhichOneof(q.ProtoReflect().Descriptor().Oneofs().Get(0))
	want := q.ProtoReflect().Get(field).Message().Interface()
	if len(s.got) != 1 || !proto.Equal(s.got[0], want) {
		t.Errorf("the handlers got %v, want %T{%v}", s.got, want, want)
	}
	saysRunning := !slices.Contains([]string{"shutdown", "deletes", "erasure", "modes"}, string(field.Name()))
	if s.running != saysRunning {
		t.Errorf("the asker counts as running: %t", s.running)
	}
}

// exchange is a question with an answer, both in the text format of protobuf.
type exchange struct{ question, answer string }

const (
	role      = `waves: ["1", "all"] tests: 9 template: "t" definition: 7 aside: true `
	value     = `{path: "/a" version: "v" had: "h" command: true content: "c"} `
	follower  = `follower {hold_ms: 5 topic: "o" passes: 2 has_roll: true follows: true} `
	verdict   = `kind: KIND_REFUSED partial: true fault: "f" path: "/a" for_ms: 3 definition: 8 obstacle {host: "h" refused: true} `
	uses      = `{list {paths: 0 tests: 9}} `
	noted     = `none: NONE_NOTED`
	failed    = `none: NONE_FAILED`
	fillAsked = `waves: "all" tests: 9 prefixes: "/a" uses_of: "/a/b" `
	refused   = `waves: "all" tests: 9 change ` + value
)

// exchanges has every question, and every shape of its answer.
var exchanges = map[string]exchange{
	"change":           {`change {` + role + `change ` + value + follower + `}`, `change {` + verdict + `passed: "/a" news {roll: 1} signature {at_ms: 1}}`},
	"writes":           {`writes {` + role + `writes ` + value + `prefixes: "/p"}`, `writes {parts {` + verdict + `}}`},
	"writes no mirror": {`writes {writes ` + value + `}`, `writes {}`},
	"fill works":       {`fill {` + fillAsked + `}`, `fill {kind: KIND_WORKS partial: true behind ` + value + `uses ` + uses + `}`},
	"fill fails":       {`fill {prefixes: "/a"}`, `fill {kind: KIND_FAILS}`},
	"fill cannot say":  {`fill {prefixes: "/a"}`, `fill {kind: KIND_CANNOT_SAY}`},
	"fill stopped":     {`fill {prefixes: "/a"}`, `fill {kind: KIND_NO_MIRROR stopped_by: "h"}`},
	"activity":         {`activity {paths: "/a"}`, `activity {reason {kind: "stopped" host: "web2" cause: "it failed"} activity {output: "o"}}`},
	"activity failed":  {`activity {paths: "/a"}`, failed},
	"uses":             {`uses {paths: ["", "/a"]}`, `uses ` + uses},
	"uses none":        {`uses {paths: "/a"}`, `uses {}`},
	"uses failed":      {`uses {paths: "/a"}`, failed},
	"deletes":          {`deletes {first: "/a" last: "/b"}`, `deletes {digest: "d" states: "s"}`},
	"deletes failed":   {`deletes {}`, failed},
	"erasure":          {`erasure {items: "i" empty: "e" dirs: "d"}`, `erasure {obstacles {code: "off"} policy_serial: 2}`},
	"erasure done":     {`erasure {items: "i"}`, `erasure {}`},
	"modes":            {`modes {paths: "/a"}`, `modes {modes {version: "v"}}`},
	"modes failed":     {`modes {paths: "/a"}`, failed},
	"refusal":          {`refusal {` + refused + `}`, noted},
	"refusal ended":    {`refusal {` + refused + `ended: true}`, noted},
	"refusal invalid":  {`refusal {}`, failed},
	"news":             {`news {topic: "o"}`, noted},
	"shutdown":         {`shutdown {}`, noted},
	"left":             {`left {}`, noted},
}

func (e exchange) parse(t *testing.T) (*apiv1.HostQuestion, *apiv1.HostAnswer) {
	return parse(t, e.question, &apiv1.HostQuestion{}), parse(t, e.answer, &apiv1.HostAnswer{})
}

func parse[M proto.Message](t *testing.T, text string, into M) M {
	t.Helper()
	if err := prototext.Unmarshal([]byte(text), into); err != nil {
		t.Fatal(err)
	}
	return into
}

func TestEachQuestionReachesItsHandler(t *testing.T) {
	t.Parallel()
	fields := (&apiv1.HostQuestion{}).ProtoReflect().Descriptor().Fields()
	covered := map[protowire.Number]bool{}
	for name, e := range exchanges {
		t.Run(name, func(t *testing.T) {
			q, want := e.parse(t)
			host := &stub{answer: want}
			got, err := Transport(host.carry).ask(t.Context(), member, q)
			if err != nil || !proto.Equal(got, want) {
				t.Errorf("got %v, %v", got, err)
			}
			host.wantCall(t, q)
			covered[q.ProtoReflect().WhichOneof(fields.Get(0).ContainingOneof()).Number()] = true
		})
	}
	if len(covered) != fields.Len() {
		t.Errorf("exchanges has %d of the %d questions", len(covered), fields.Len())
	}
}

func unknownField(number protowire.Number, size int) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), make([]byte, size))
}

func TestQuestionOfALaterReleaseIsUnknown(t *testing.T) {
	t.Parallel()
	host, got := &stub{}, &apiv1.HostAnswer{}
	err := proto.Unmarshal(host.handlers().Answer(asker, unknownField(999, 10)), got)
	if err != nil || got.GetNone() != apiv1.HostAnswer_NONE_UNKNOWN_QUESTION || len(host.got) > 0 {
		t.Errorf("got %v, %v; the handlers got %v", got, err, host.got)
	}
}

func TestG10_PassIsKeptWithoutItsPadding(t *testing.T) {
	t.Parallel()
	padded := &apiv1.WavePass{}
	padded.ProtoReflect().SetUnknown(unknownField(99, 1000))
	wave := &apiv1.WaveAnswer{News: &apiv1.WaveNews{Passes: []*apiv1.WavePass{padded}}}
	for _, reply := range []proto.Message{&apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Change{Change: wave}}, &apiv1.HostReport{Wave: wave}} {
		ask := Over(func(context.Context, record.PublicKey, []byte) ([]byte, error) { return proto.Marshal(reply) })
		for range 2 { // the first reply tells the release
			answer, err := ask(t.Context(), member, parse(t, `change {}`, &apiv1.HostQuestion{}))
			if kept := answer.GetChange().GetNews().GetPasses(); err != nil || len(kept) != 1 || proto.Size(kept[0]) > 0 {
				t.Errorf("the answer in a %T has %d bytes: %v", reply, proto.Size(answer), err)
			}
		}
	}
}

func TestBrokenReplyIsAnError(t *testing.T) {
	t.Parallel()
	broken := Transport(func(context.Context, record.PublicKey, []byte) ([]byte, error) { return []byte{0xff}, nil })
	for _, ask := range []Ask{broken.ask, Over(broken)} {
		if answer, err := ask(t.Context(), member, parse(t, `left {}`, &apiv1.HostQuestion{})); !errors.Is(err, ErrUnreadable) {
			t.Errorf("got %v, %v", answer, err)
		}
	}
}
