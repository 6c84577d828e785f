package policy

import (
	"errors"
	"strings"
	"testing"

	"syncagent/agent/api"
)

func TestRevocationWarnsIfItCannotRunTheTests(t *testing.T) {
	a := newAgent(t, twoHosts+"test allow a /x read\n")
	a.noDrafts = true
	plan := a.plan(t, Revoke{Who: "b", Drop: true})
	if said := describe(plan.Findings); plan.Refusal != nil || plan.Text == nil || !strings.Contains(said, "warning: cannot tell") {
		t.Errorf("got %v and %q, want the revocation and a warning", plan.Refusal, said)
	}
}

func TestRevocationThatCannotKeepTheValuesNamesDrop(t *testing.T) {
	a := newAgent(t, twoHosts)
	a.failure = errNoAnswer
	err := a.plan(t, Revoke{Who: "b", KeepAll: true}).Refusal
	if e := api.ErrorOf(err); e == nil || !strings.Contains(e.Message, "nothing is revoked") || !strings.Contains(e.Hint, "--drop") {
		t.Errorf("got %v, want a refusal that names --drop", err)
	}
}

func TestRevocationSaysIfKeepLinesMayHaveStayed(t *testing.T) {
	for text, want := range map[string]error{twoHosts: nil, twoHosts + "keep " + slot(1, 0).String() + "\n": errNoAnswer} {
		a := newAgent(t, text)
		a.failure = errNoAnswer
		if plan := a.plan(t, Revoke{Who: "b", Drop: true}); plan.Refusal != nil || !errors.Is(plan.Unchecked, want) {
			t.Errorf("refused by %v, and unchecked for %v, want %v, in\n%s", plan.Refusal, plan.Unchecked, want, text)
		}
	}
}
