package codec

import (
	"strings"
	"testing"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
)

func TestProgressHasItsFaultAsFieldsAndAsASentence(t *testing.T) {
	stop := holdup.Reason{Kind: holdup.WaitStopped, Held: true, Mirror: "m", Host: "a", Cause: "no", Step: 1, Steps: 2, Path: "/a"}
	p := progress.Progress{Fault: stop, Of: []progress.Reached{{Stage: progress.StageStored}}}
	const sentence = "mirror m: held back: a stopped it: no (step 1 of 2, /a)"
	old := EncodeProgressV010(p)
	if want := appendReached(appendBlob(nil, []byte(sentence)), p.Of); string(old) != string(want) {
		t.Errorf("0.10.0 gets %q", old)
	}
	later := strings.Replace(string(EncodeProgress(p)), `{"kind"`, `{"later":[1],"kind"`, 1)
	for _, payload := range [][]byte{old, EncodeProgress(p), []byte(later)} {
		if got, err := ParseProgress(payload, 1); err != nil || got.Fault != stop {
			t.Errorf("%q is read as %#v, %v", payload, got.Fault, err)
		}
	}
}
