package hostquestion

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

const (
	apart = `wave {kind: KIND_APART}`
	waits = `wave {kind: KIND_WAITS}`
)

// exchangesV010 has each of exchanges as the WaveQuestion and HostReport of 0.10.0.
var exchangesV010 = map[string]exchange{
	"change":           {role + `change ` + value + follower, `wave {` + verdict + `passed: "/a" news {roll: 1} signature {at_ms: 1}}`},
	"writes":           {role + `own ` + value + `own_prefixes: "/p"`, `wave {` + verdict + `own: true}`},
	"writes no mirror": {`own ` + value, apart},
	"fill works":       {fillAsked, `wave {kind: KIND_WELL partial: true behind ` + value + `uses ` + uses + `}`},
	"fill fails":       {`prefixes: "/a"`, `wave {kind: KIND_REFUSED}`},
	"fill cannot say":  {`prefixes: "/a"`, waits},
	"fill stopped":     {`prefixes: "/a"`, `wave {kind: KIND_APART obstacle {host: "h" refused: true}}`},
	"activity":         {`why: "/a"`, `wave {kind: KIND_WAITS fault: "it waits for its turn: web2 stopped it: it failed" activity {output: "o"}}`},
	"activity failed":  {`why: "/a"`, waits},
	"uses":             {`uses_of: ["", "/a"]`, `wave {uses ` + uses + `}`},
	"uses none":        {`uses_of: "/a"`, `wave {uses {}}`},
	"uses failed":      {`uses_of: "/a"`, waits},
	"deletes":          {`deletes {first: "/a" last: "/b"}`, `deletes {digest: "d" states: "s"}`},
	"deletes failed":   {`deletes {}`, ``},
	"erasure":          {`erasure {items: "i" empty: "e" dirs: "d"}`, `erasure {obstacles {code: "off"} policy_serial: 2}`},
	"erasure done":     {`erasure {items: "i"}`, `erasure {}`},
	"modes":            {`modes_of: "/a"`, `modes {version: "v"}`},
	"modes failed":     {`modes_of: "/a"`, ``},
	"refusal":          {refused + `stopped: true`, apart},
	"refusal ended":    {refused + `works: true`, apart},
	"refusal invalid":  {`stopped: true`, waits},
	"news":             {`news_about: "o"`, apart},
	"shutdown":         {`stops: true`, apart},
	"left":             {`left: true`, apart},
}

// forEachV010 runs a test for each exchange, in both forms.
func forEachV010(t *testing.T, test func(*testing.T, *apiv1.HostQuestion, *apiv1.HostAnswer, *apiv1.WaveQuestion, *apiv1.HostReport)) {
	t.Parallel()
	for name, e := range exchanges {
		t.Run(name, func(t *testing.T) {
			q, answer := e.parse(t)
			old := exchangesV010[name]
			test(t, q, answer, parse(t, old.question, &apiv1.WaveQuestion{}), parse(t, old.answer, &apiv1.HostReport{}))
		})
	}
}

func TestHostOfV010IsAskedInItsForm(t *testing.T) {
	forEachV010(t, func(t *testing.T, q *apiv1.HostQuestion, want *apiv1.HostAnswer, old *apiv1.WaveQuestion, report *apiv1.HostReport) {
		old.WantsHostAnswer = true // 0.10.0 skips it
		sent := 0
		ask := Over(func(_ context.Context, _ record.PublicKey, question []byte) ([]byte, error) {
			sent++
			got := &apiv1.WaveQuestion{}
			if err := proto.Unmarshal(question, got); err != nil || !proto.Equal(got, old) {
				t.Errorf("it is asked %v, %v", got, err)
			}
			return proto.Marshal(report)
		})
		for i := range 2 {
			if got, err := ask(t.Context(), member, q); err != nil || !proto.Equal(got, want) || sent != i+1 {
				t.Errorf("got %v, %v after %d messages", got, err, sent)
			}
		}
	})
}

func TestHostOfV010IsAnsweredInItsForm(t *testing.T) {
	forEachV010(t, func(t *testing.T, q *apiv1.HostQuestion, answer *apiv1.HostAnswer, old *apiv1.WaveQuestion, want *apiv1.HostReport) {
		host, got := &stub{answer: answer}, &apiv1.HostReport{}
		if err := proto.Unmarshal(host.handlers().Answer(asker, encode(old)), got); err != nil || !proto.Equal(got, want) {
			t.Errorf("got %v, %v", got, err)
		}
		host.wantCall(t, q)
	})
}

func TestBrokenQuestionIsAnsweredAsByV010(t *testing.T) {
	t.Parallel()
	host, got := &stub{}, &apiv1.HostReport{}
	err := proto.Unmarshal(host.handlers().Answer(asker, []byte{0xff}), got)
	if err != nil || !proto.Equal(got, parse(t, waits, &apiv1.HostReport{})) || len(host.got) > 0 {
		t.Errorf("got %v, %v; the handlers got %v", got, err, host.got)
	}
}

// A member is upgraded, downgraded and upgraded twice more. Every question must get its answer, in as few messages as possible.
func TestFormFollowsTheReleaseOfAMember(t *testing.T) {
	forEachV010(t, func(t *testing.T, q *apiv1.HostQuestion, want *apiv1.HostAnswer, _ *apiv1.WaveQuestion, report *apiv1.HostReport) {
		host := &stub{answer: want}
		releases := map[string]func(question []byte, isOld bool) []byte{
			"0.10.0": func(_ []byte, isOld bool) []byte {
				if !isOld { // it sees a question about no change
					return encode(parse(t, apart, &apiv1.HostReport{}))
				}
				return encode(report)
			},
			"this": func(question []byte, _ bool) []byte { return host.handlers().Answer(asker, question) },
			"next": func(question []byte, _ bool) []byte {
				q := &apiv1.HostQuestion{}
				_ = decode(question, q) // a broken one is unknown, which fails the test
				return encode(host.handlers().dispatch(asker, q))
			},
		}
		var release string
		var forms []string
		ask := Over(func(_ context.Context, _ record.PublicKey, question []byte) ([]byte, error) {
			old := &apiv1.WaveQuestion{}
			err := decode(question, old)
			isOld := proto.Size(old) > 0
			forms = append(forms, map[bool]string{true: "old", false: "new"}[isOld])
			return releases[release](question, isOld), err
		})
		for i, step := range []struct {
			release string
			forms   []string
		}{
			{"0.10.0", []string{"old"}}, {"this", []string{"old"}}, {"this", []string{"new"}}, {"0.10.0", []string{"new", "old"}},
			{"0.10.0", []string{"old"}}, {"next", []string{"old", "new"}}, {"next", []string{"new"}},
		} {
			release, forms, host.got = step.release, nil, nil
			got, err := ask(t.Context(), member, q)
			if err != nil || !proto.Equal(got, want) || !slices.Equal(forms, step.forms) {
				t.Errorf("step %d: sent %v to %s, and got %v, %v", i, forms, release, got, err)
			}
			if release != "0.10.0" && len(host.got) != 1 {
				t.Errorf("step %d: the handlers got %v", i, host.got)
			}
		}
	})
}
