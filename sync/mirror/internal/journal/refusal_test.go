package journal

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"syncagent/internal/progress"
)

func TestRefusalOfAnEarlierReleaseStaysAndGetsAVerdict(t *testing.T) {
	t.Parallel()
	const whole = `"whole":{"state":"s","change":"a","why":"no","grounds":1}`
	refused := progress.Verdict{Result: progress.ResultRefused, Failure: progress.FailureCheck, Why: "no"}
	for line, want := range map[string]progress.Verdict{
		whole:                               refused,
		whole + `,"attempt":{"change":"a"}`: refused,
		whole + `,"attempt":{"change":"b","down":3}`: {Result: progress.ResultOpen, Failure: progress.FailureDownBefore},
		`"whole":{"state":"s","why":"a rollout"}`:    {},
	} {
		var n Record
		l := newState()
		if err := json.Unmarshal([]byte(`{"refused":{`+line+`}}`), &n); err != nil || l.apply(n) != nil {
			t.Fatal(line, err)
		}
		if l.Verdict != want || l.Refused.State != "s" {
			t.Errorf("%s: %+v", line, l.absent)
		}
	}
}

func TestVerdictOnAChangeThatIsNotInPlaceIsRecorded(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "j")
	try := func(change string) func(*Journal) error {
		return func(j *Journal) error { return j.Try(Attempt{Change: change}) }
	}
	refuse := func(change string) func(*Journal) error {
		return func(j *Journal) error { return j.Refuse(Refusal{State: "s", Change: change, Why: "no"}, Record{}) }
	}
	for _, c := range []struct {
		name string
		do   func(*Journal) error
		want progress.Result
	}{
		{"a rollout is refused", refuse(""), progress.ResultUnknown},
		{"a change is tried", try("a"), progress.ResultOpen},
		{"it is refused", refuse("a"), progress.ResultRefused},
		{"the refusal moves", refuse("b"), progress.ResultRefused},
		{"it is tried again", try("b"), progress.ResultRefused},
		{"the refusal is withdrawn", func(j *Journal) error { return j.Reopen(Record{}) }, progress.ResultOpen},
		{"it is refused again", refuse("b"), progress.ResultRefused},
		{"another change is tried", try("c"), progress.ResultOpen},
		{"that is in place", func(j *Journal) error { return j.ForgetRefusals(Record{}) }, progress.ResultUnknown},
	} {
		j := openTestJournal(t, path)
		if c.do(j) != nil || j.Close() != nil {
			t.Fatal("it cannot be written")
		}
		j = openTestJournal(t, path)
		if got := j.Summary().Verdict.Result; got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
		_ = j.Close()
	}
}
