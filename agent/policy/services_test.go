package policy

import (
	"errors"
	"strings"
	"testing"
)

func TestGuardServices(t *testing.T) {
	lost := []lostService{{group: "@web", hosts: []string{"b"}}}
	const warned = "warning: b would leave, note: the files of"
	for _, c := range []struct {
		name    string
		ended   endedServices
		onLoss  OnLoss
		refusal error
		says    string
	}{
		{name: "nobody leaves a group"},
		{name: "a host leaves a group that stays", ended: endedServices{lost: lost}, says: warned},
		{name: "a group with services goes", ended: endedServices{lost: lost, removed: []string{"@web"}}, refusal: ErrEndsServices, says: warned},
		{name: "with --keep", ended: endedServices{removed: []string{"@web"}}, onLoss: Keep, refusal: ErrEndsServices},
		{name: "with --drop", ended: endedServices{lost: lost, removed: []string{"@web"}}, onLoss: Drop, says: warned},
		{name: "unknown services of a group that stays", ended: endedServices{unread: errNoAnswer}, says: "warning: no answer"},
		{name: "unknown services of a group that goes", ended: endedServices{unread: errNoAnswer, removesGroup: true}, says: "risk: no answer"},
		{name: "the same with --drop", ended: endedServices{unread: errNoAnswer, removesGroup: true}, onLoss: Drop, says: "warning: no answer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newAgent(t, twoHosts)
			p := examine(a, a.load(t).now)
			err := p.guardServices(t.Context(), c.ended, c.onLoss)
			p.Question = &Question{Risks: p.risks, Harmless: true}
			if got := outline(p.Report); !errors.Is(err, c.refusal) || got != c.says {
				t.Errorf("got %v and %q, want %v and %q", err, got, c.refusal, c.says)
			}
		})
	}
}

func TestUnknownServicesOfARemovedGroup(t *testing.T) {
	a := newAgent(t, twoHosts+"group @web b\n@web /web read\n")
	a.listFailure = errNoAnswer
	file := File{Name: "file", Text: []byte(twoHosts), Overwrite: true}
	q := a.plan(t, file).Question
	if q == nil || !errors.Is(q.Unconfirmed(), ErrUnconfirmed) || !strings.Contains(q.Unconfirmed().Error(), "cannot tell which services") {
		t.Fatalf("got %+v, want a risk", q)
	}
	c, err := a.load(t).Compare(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	if got := outline(&c.Report); got != "warning: cannot tell whether, risk: cannot tell which, ask" {
		t.Errorf("the comparison says %q", got)
	}
	rest, err := a.load(t).DryRun(t.Context(), c.Remainder())
	if got := outline(&rest.Report); err != nil || got != "" {
		t.Errorf("the remaining guards say %q, %v: want no second report of the services", got, err)
	}
}
