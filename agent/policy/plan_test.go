package policy

import (
	"errors"
	"fmt"
	"testing"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
)

func TestEditsThatAreRefused(t *testing.T) {
	job := acl.Identity{Alias: "job", Key: keyOf("job")}
	revoked := twoHosts + fmt.Sprintf("revoke %s\n", job.Key)
	tested := []string{twoHosts + "identity job " + job.Key.String() + "\ntest deny job /x read\n"}
	for _, c := range []struct {
		name  string
		texts []string
		edit  Edit
		want  api.Code
	}{
		{"admit without a policy", nil, Admit{}, api.CodeNoPolicy},
		{"invite without a policy", nil, Invite{}, api.CodeNoPolicy},
		{"retire without a policy", nil, Retire{}, api.CodeNoPolicy},
		{"revoke without a policy", nil, Revoke{}, api.CodeNoPolicy},
		{"hand over without a policy", nil, Handover{}, api.CodeNoPolicy},
		{"rules without a policy", nil, AddRules{}, api.CodeNoPolicy},
		{"a file with a mistake", nil, File{Text: []byte("nonsense")}, api.CodeBadPolicy},
		{"a file of another network", nil, File{Text: acl.SetHeader([]byte(twoHosts), record.NetworkID{2}, 1)}, "wrong_network"},
		{"a strict file with an unknown name", []string{twoHosts}, File{Text: []byte(twoHosts + "c /x read\n"), Strict: true}, api.CodeBadPolicy},
		{"a rule that breaks a test", tested, AddRules{"job /x read"}, api.CodeBadPolicy},
		{"an invitation to no group", []string{twoHosts}, Invite{acl.Invitation{Group: "@none"}}, "usage"},
		{"a revoked key", []string{revoked}, Admit{Hosts: []acl.Identity{job}}, "usage"},
		{"a job as a host", []string{twoHosts}, Admit{Hosts: []acl.Identity{job}, Replace: true, Origins: map[record.PublicKey]Origin{job.Key: FromIDNew}}, "usage"},
		{"the revocation of an admin", []string{twoHosts}, Revoke{Who: record.KeyOf(adminKey).String()}, "usage"},
	} {
		t.Run(c.name, func(t *testing.T) {
			plan, err := newAgent(t, c.texts...).load(t).Plan(t.Context(), c.edit)
			if api.CodeOf(err) != c.want {
				t.Errorf("got %v, want the code %s", err, c.want)
			}
			if _, err := plan.Seal(t.Context()); err == nil {
				t.Error("the plan can be sealed")
			}
		})
	}
}

func TestOutdatedFile(t *testing.T) {
	a := newAgent(t, twoHosts, twoHosts+"b /later read\n")
	file := File{Name: "file", Text: a.log[1].Encode()}
	if _, err := a.load(t).Plan(t.Context(), file); !errors.Is(err, ErrOutdated) || api.CodeOf(err) != api.CodePrecondition {
		t.Errorf("plan: %v", err)
	}
	c, err := a.load(t).Compare(t.Context(), file)
	if err != nil || !errors.Is(c.Outdated, ErrOutdated) || c.Text == nil || a.previews > 0 {
		t.Errorf("comparison: %v, outdated: %v, after %d previews", err, c.Outdated, a.previews)
	}
	file.Overwrite = true
	if plan := a.plan(t, file); plan.Refusal != nil || plan.Text == nil {
		t.Errorf("with --overwrite: %v", plan.Refusal)
	}
}

func TestRepeatedFileIsNotSigned(t *testing.T) {
	a := newAgent(t, twoHosts)
	if plan := a.plan(t, File{Text: a.log[0].Encode()}); !plan.Repeats || plan.Text != nil {
		t.Errorf("got the text\n%s", plan.Text)
	}
}

func TestPreviewsCannotBeSealed(t *testing.T) {
	base := newAgent(t, twoHosts).load(t)
	file := File{Text: []byte(twoHosts + "b /x read\n"), Overwrite: true}
	dry, err := base.DryRun(t.Context(), file)
	c, failed := base.Compare(t.Context(), file)
	if err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	for name, plan := range map[string]*Plan{"dry run": dry, "comparison": c.Plan} {
		if _, err := plan.Seal(t.Context()); err == nil || plan.Text == nil || plan.Refusal != nil {
			t.Errorf("%s: sealed with %v, refused by %v", name, err, plan.Refusal)
		}
	}
}

func TestFirstPolicyThatComesSecond(t *testing.T) {
	a := newAgent(t)
	plan := a.plan(t, File{Text: []byte(twoHosts)})
	sealed, err := plan.Seal(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	a.putInForce(t, sealed.Text)
	if _, err := plan.Seal(t.Context()); api.CodeOf(err) != api.CodePrecondition {
		t.Errorf("got %v, want a failed precondition", err)
	}
}
