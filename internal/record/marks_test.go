package record

import (
	"encoding/hex"
	"testing"
)

func TestMarksInTheSalt(t *testing.T) {
	for marks, want := range map[Marks]string{
		{Recognised: true}:               "000000000000000000ddca387eea5e19",
		{Reload: true}:                   "00000000000000000097f6e2cb31d02b",
		{Recognised: true, Reload: true}: "0000000000000000000ba03efa6eac0d",
	} {
		e := &Entry{Mode: 0o600}
		e.SetMarks(marks)
		if got := hex.EncodeToString(e.Salt[:]); got != want || e.Marks() != marks || e.IsRegistration() {
			t.Errorf("%+v: the salt is %s, want %s", marks, got, want)
		}
		e.SetMarks(Marks{})
		if e.Marks() != (Marks{}) {
			t.Errorf("%+v stays", marks)
		}
		e.MarkRegistration()
		e.SetMarks(marks)
		if !e.IsRegistration() {
			t.Errorf("%+v: the registration has lost its mark", marks)
		}
	}
}
