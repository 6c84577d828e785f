package record

import (
	"encoding/hex"
	"testing"
)

func TestMarkOfARecognisedKey(t *testing.T) {
	e := &Entry{Mode: 0o600}
	e.SetRecognised(true)
	const want = "000000000000000000ddca387eea5e19"
	if got := hex.EncodeToString(e.Salt[:]); got != want || !e.IsRecognised() || e.IsRegistration() {
		t.Errorf("the salt is %s, want %s", got, want)
	}
	e.SetRecognised(false)
	if e.IsRecognised() {
		t.Error("the mark stays")
	}
	e.MarkRegistration()
	e.SetRecognised(true)
	if !e.IsRegistration() {
		t.Error("the registration has lost its mark")
	}
}
