package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

func TestLossLines(t *testing.T) {
	var hosts []string
	for i := range 19 {
		hosts = append(hosts, fmt.Sprintf("web%02d", i+1))
	}
	at := func(prefix string, paths, unseen int, who ...string) acl.ReadLoss {
		return acl.ReadLoss{Who: who, Prefix: prefix, Paths: paths, Unseen: unseen}
	}
	for _, c := range []struct {
		name  string
		reads []acl.ReadLoss
		want  string
	}{
		{"nothing", nil, ""},
		{"all hosts", []acl.ReadLoss{at("/certs/web", 3, 0, hosts...)}, "web01 and 18 others would lose read access to 3 paths of /certs/web"},
		{"two", []acl.ReadLoss{at("/a", 1, 0, "x", "y")}, "x and y would lose read access to 1 path of /a"},
		{"unseen", []acl.ReadLoss{at("/b", 4, 1, "x")}, "x would lose read access to 4 paths of /b; this agent cannot read 1 of them, some of which may be deleted"},
		{"cut off", []acl.ReadLoss{at("/a", 1, 0, "x"), at("", 0, 0, "x")}, "x would lose read access to 1 path of /a\nx would get no more changes: no `peer` rule covers them"},
		{"too many", []acl.ReadLoss{at("/a", 3, 0, "x"), at("/b", 2, 0, "y"), at("/c", 1, 0, "z")}, "x would lose read access to 3 paths of /a\ny would lose read access to 2 paths of /b\nmore read rights would be lost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := strings.Join(lossLines(c.reads, 2), "\n"); got != c.want {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

func TestGuardLoss(t *testing.T) {
	version := slot(1, 0).String()
	changing := func(c *apiv1.PathChange, voided ...*apiv1.VoidedVersion) *apiv1.PreviewResponse {
		c.Path = "/x"
		return &apiv1.PreviewResponse{Changes: []*apiv1.PathChange{c}, Voided: voided}
	}
	var (
		loses      = changing(&apiv1.PathChange{Lost: version}, &apiv1.VoidedVersion{Version: version})
		undeletes  = changing(&apiv1.PathChange{Undeleted: version}, &apiv1.VoidedVersion{Version: version})
		revives    = changing(&apiv1.PathChange{Revived: true})
		displaces  = changing(&apiv1.PathChange{Revived: true, Displaces: true})
		unregister = changing(&apiv1.PathChange{Unregistered: true, Now: &apiv1.Entry{}})
		history    = &apiv1.PreviewResponse{Voided: []*apiv1.VoidedVersion{{Version: version, Superseded: true}}}
		unread     = &apiv1.PreviewResponse{Unread: &apiv1.Stranded{Values: 1}}
		away       = &apiv1.PreviewResponse{Undelivered: &apiv1.Stranded{Values: 1}}
		lacking    = &apiv1.PreviewResponse{Undelivered: &apiv1.Stranded{Values: 1, Confirmed: true}}
		blinds     = &apiv1.PreviewResponse{ReadLosses: []*apiv1.ReadLoss{{Subjects: []string{"b"}}}}
		tooLarge   = api.Errorf(api.CodeTooLarge, "too large")
		retired    = twoHosts + fmt.Sprintf("retired %s 2020-01-01T00:00:00Z\n", keyOf("b"))
	)
	file := func(onLoss OnLoss) File {
		return File{Name: "file", Text: []byte(strings.Replace(twoHosts, "/ rw", "/ read", 1)), OnLoss: onLoss, Overwrite: true}
	}
	admit := func(name, key string, replace, drop bool) Admit {
		return Admit{Hosts: []acl.Identity{{Alias: name, Key: keyOf(key)}}, Groups: []string{DefaultGroup}, Replace: replace, Drop: drop}
	}
	for _, c := range []struct {
		name    string
		inForce string // empty: twoHosts
		edit    Edit
		dryRun  bool
		effect  *apiv1.PreviewResponse
		failure error
		ahead   []string

		refusal error
		says    string // as from outline
		keeps   bool   // the text has a keep line for the version
	}{
		{name: "nothing is lost", edit: file(Refuse)},
		{name: "a lost value", edit: file(Refuse), effect: loses, refusal: ErrVoids},
		{name: "a lost delete", edit: file(Refuse), effect: undeletes, refusal: ErrVoids},
		{name: "a kept value", edit: file(Keep), effect: loses, says: "note: kept 1 value", keeps: true},
		{name: "a kept delete", edit: file(Keep), effect: undeletes, says: "note: kept 0 values", keeps: true},
		{name: "kept on a host that is behind", edit: file(Keep), effect: loses, ahead: []string{"b"}, says: "note: kept 1 value, caution: this host may, ask", keeps: true},
		{name: "a dropped value", edit: file(Drop), effect: loses, says: "warning: this would lose"},
		{name: "the history is kept unasked", edit: file(Refuse), effect: history, says: "note: kept 1 version", keeps: true},
		{name: "the history is dropped", edit: file(Drop), effect: history},
		{name: "a backdated retirement keeps no history", edit: Retire{Who: "a", At: time.Now(), Backdated: true}, effect: history},
		{name: "a retirement of an offline host", edit: Retire{Who: "b", At: time.Now()}, says: "note: b is not"},
		{name: "a void version returns", edit: file(Refuse), effect: revives, says: "caution: this would bring, ask"},
		{name: "a void version displaces a value", edit: file(Keep), effect: displaces, refusal: ErrDisplaces},
		{name: "a registration is no loss", edit: file(Refuse), effect: unregister, says: "note: this ends 1"},
		{name: "a read right is lost", edit: file(Drop), effect: blinds, says: "caution: b would get, ask"},
		{name: "no reader has a value", edit: file(Keep), effect: unread, refusal: ErrStrands},
		{name: "the other readers are away", edit: file(Refuse), effect: away, refusal: ErrStrands},
		{name: "a retired key returns", inForce: retired, edit: file(Keep), refusal: ErrReadmits},
		{name: "a retired key is meant to return", inForce: retired, edit: file(Drop), says: "caution: these keys were, ask"},

		{name: "no preview", edit: file(Refuse), failure: errNoAnswer, refusal: errNoAnswer},
		{name: "no preview for --keep", edit: file(Keep), failure: errNoAnswer, refusal: errNoAnswer},
		{name: "no preview for --drop", edit: file(Drop), failure: errNoAnswer, says: "caution: cannot tell what, ask"},
		{name: "no preview for a dry run", edit: file(Drop), dryRun: true, failure: errNoAnswer, refusal: errNoAnswer},
		{name: "too large for --drop", edit: file(Drop), failure: tooLarge, refusal: tooLarge},

		{name: "a new host needs no preview", edit: admit("c", "c", false, false), effect: loses, failure: errNoAnswer},
		{name: "a replacement keeps values", edit: admit("b", "c", true, false), effect: loses, says: "note: the old b, note: kept 1 value", keeps: true},
		{name: "a replacement needs a preview", edit: admit("b", "c", true, false), failure: errNoAnswer, refusal: errNoAnswer, says: "note: the old b"},
		{name: "unless it drops", edit: admit("b", "c", true, true), failure: errNoAnswer, says: "note: the old b, caution: cannot tell what"},
		{name: "a wiped host, and readers are away", edit: admit("b", "c", true, false), effect: away, says: "note: the old b, risk: 1 live value, ask"},
		{name: "a wiped host, and readers lack values", edit: admit("b", "c", true, false), effect: lacking, refusal: ErrStrands, says: "note: the old b"},
		{name: "a running host, and readers are away", edit: admit("a", "c", true, false), effect: away, refusal: ErrStrands},

		{name: "a plain revocation asks nothing", edit: Revoke{Who: "b"}, effect: loses, says: "note: this keeps 1", keeps: true},
		{name: "a revocation keeps all", edit: Revoke{Who: "b", KeepAll: true}, effect: loses, says: "note: this keeps 1, ask", keeps: true},
		{name: "a revocation drops", edit: Revoke{Who: "b", Drop: true}, effect: loses, says: "caution: 1 live value, caution: files change on, ask"},
		{name: "a revocation strands values", edit: Revoke{Who: "b", Drop: true}, effect: unread, says: "caution: this would lose, ask"},
		{name: "a revocation needs no preview", edit: Revoke{Who: "b", Drop: true}, failure: errNoAnswer, says: "caution: cannot tell what, caution: files change on, ask"},
		{name: "but its dry run does", edit: Revoke{Who: "b", Drop: true}, dryRun: true, failure: errNoAnswer, refusal: errNoAnswer},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newAgent(t, cmp.Or(c.inForce, twoHosts))
			a.effect, a.failure, a.ahead = c.effect, c.failure, c.ahead
			makePlan := a.load(t).Plan
			if c.dryRun {
				makePlan = a.load(t).DryRun
			}
			plan, err := makePlan(t.Context(), c.edit)
			if err != nil {
				t.Fatal(err)
			}
			if !errors.Is(plan.Refusal, c.refusal) {
				t.Errorf("refusal: got %v, want %v", plan.Refusal, c.refusal)
			}
			if got := outline(&plan.Report); got != c.says {
				t.Errorf("it says %q, want %q:\n%s%+v", got, c.says, describe(plan.Findings), plan.Question)
			}
			if keeps := bytes.Contains(plan.Text, []byte(version)); keeps != c.keeps {
				t.Errorf("keeps the version: got %t in\n%s", keeps, plan.Text)
			}
			if _, err := plan.Seal(t.Context()); (err == nil) != (c.refusal == nil) {
				t.Errorf("seal: %v", err)
			}
		})
	}
}

func TestLossesOfARefusedPlan(t *testing.T) {
	a := newAgent(t, twoHosts)
	a.effect = &apiv1.PreviewResponse{Changes: []*apiv1.PathChange{
		{Path: "/a", Lost: slot(1, 0).String(), Then: &apiv1.Entry{}}, {Lost: slot(2, 0).String()}, {Path: "/c", Undeleted: slot(3, 0).String()},
	}}
	plan := a.plan(t, Retire{Who: "b", At: time.Now()})
	lost := plan.Losses.Values
	if lost.Count != 2 || lost.Hidden != 1 || lost.Older != 1 || !slices.Equal(lost.Examples, []string{"/a"}) || plan.Losses.Undeleted.Count != 1 {
		t.Errorf("got %+v", plan.Losses)
	}
	const want = "this would lose 2 live values: /a; 1 at paths that this agent may not read\nthis would bring back 1 deleted value: /c"
	if e := api.ErrorOf(plan.Refusal); e == nil || e.Code != "would_lose" || e.Message != want {
		t.Errorf("got %+v", e)
	}
}
