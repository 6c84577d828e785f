package journal

import (
	"bytes"
	"reflect"
	"testing"

	"syncagent/sync/mirror/internal/plan"
)

// FuzzJournal: whatever lies where the journal should, it is read up to a line, or found damaged. What was read comes
// back the same from a rewritten journal.
func FuzzJournal(f *testing.F) {
	var good []byte
	for _, n := range []Record{
		{Mirror: &Header{Format: Format, ID: "id", Prefix: "/p", Dir: "/d"}},
		{Made: []string{"sub"}, Notes: notes{"a": []byte("1"), "b": []byte("{}")}},
		{Notes: notes{"a": []byte("null")}},
		{Staged: []File{NewFile("sub/file", "sub/.syncagent-1.tmp", plan.Base{})}},
		{Done: &Outcome{Seq: 1, Due: []string{"trigger"}}},
		{Ran: &Ran{Trigger: "trigger", Seq: 1}},
	} {
		b, err := encodeLine(n)
		if err != nil {
			f.Fatal(err)
		}
		good = append(good, b...)
		f.Add(bytes.Clone(good))
	}
	f.Add(good[:len(good)-3])
	f.Add([]byte("00000000 {}\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		l := newState()
		size, _, err := readLines(bytes.NewReader(data), l)
		if size < 0 || size > int64(len(data)) {
			t.Fatalf("%d of %d bytes are valid", size, len(data))
		}
		if err != nil || l.Header.ID == "" {
			return
		}
		var short bytes.Buffer
		if _, err := writeLines(&short, l); err != nil {
			t.Fatal(err)
		}
		again := newState()
		if n, _, err := readLines(&short, again); err != nil || n == 0 {
			t.Fatalf("rewritten: %d bytes, %v", n, err)
		}
		again.Seq = l.Seq // the next line is numbered above all that is due
		if !reflect.DeepEqual(l, again) {
			t.Fatalf("%+v was rewritten as %+v", l, again)
		}
	})
}
