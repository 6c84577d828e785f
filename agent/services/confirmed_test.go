package services

import (
	"crypto/sha256"
	"fmt"
	"testing"
)

// confirm does what the mirror does with a value that an operator has forced.
func (h *testHost) confirm(value []byte) error {
	must(h.t, noteConfirmed(map[string][sha256.Size]byte{"@web": sha256.Sum256(value)}))
	h.place(value)
	return Make(h.t.Context(), h.env)
}

func TestConfirmedFileStaysAlthoughItsServicesFail(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	h.setState("incomplete")
	must(t, h.confirm(signed(2, "b")))
	h.wantUnits("b")
	wantText(t, fmt.Sprint(h.take(signed(3, "c"))), "incomplete")
	h.wantUnits("b")
}

func TestConfirmedFileThatCannotRunIsReportedAndNotRepeated(t *testing.T) {
	for says, bad := range map[string][]byte{
		"mirror b: owner": signed(2, "b, owner: nobody-has-this-name"),
		"is refused":      Sign(mirrorsFile("b"), network, 2, key("web1")).Encode(),
	} {
		h := newHost(t, "")
		must(t, h.take(signed(1, "a")))
		must(t, h.confirm(bad))
		must(t, h.look())
		h.wantUnits("a")
		wantText(t, h.report().NotRun, says)

		// If Make failed after a rollback to that file, the mirror would try the next one again and again.
		h.setState("incomplete")
		wantText(t, fmt.Sprint(h.take(signed(3, "c"))), "incomplete")
		h.stopped()
		h.place(bad)
		must(t, Make(t.Context(), h.env))
		wantText(t, h.stopped(), "")

		h.setState("ok")
		must(t, h.take(signed(4, "c")))
		wantText(t, h.report().NotRun, "")
	}
}

func TestFailedConfirmationDoesNotFollowAHostIntoAnotherGroup(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	must(t, h.confirm(signed(2, "b, owner: nobody-has-this-name")))
	h.showPolicy(policyText(3, "group @db web1"), "admin")
	must(t, h.look())
	h.placeFor("@db", signed(3, "b"))
	must(t, Check(t.Context(), h.env))
	must(t, Make(t.Context(), h.env))
	must(t, h.look())
	h.wantUnits("db")
}
