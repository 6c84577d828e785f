package codec

import "testing"

func FuzzRunsQuestion(f *testing.F) {
	fuzzParser(f, ParseRunsQuestion, RunsQuestion.Encode, RunsQuestion{}, RunsQuestion{Sent: 1, Known: []KnownRun{{2, 3}, {4, 5}}})
}

func FuzzOtherRun(f *testing.F) {
	fuzzParser(f, ParseOtherRun, OtherRun.Encode, OtherRun{Sent: 1, ID: 2, First: 4, Last: 3, Addr: "/ip4/192.0.2.1/tcp/1"})
}

func TestImpossibleRunsAreRefused(t *testing.T) {
	for _, o := range []OtherRun{{Last: -1}, {First: 1, Last: 2}, {Addr: "\x1b[2J"}} {
		if _, err := ParseOtherRun(o.Encode()); err == nil {
			t.Errorf("%+v is taken", o)
		}
	}
}
