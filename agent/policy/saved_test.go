package policy

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/internal/edition"
)

func (a *fakeAgent) apply(t *testing.T, edit Edit) {
	t.Helper()
	sealed, err := a.plan(t, edit).Seal(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	a.putInForce(t, sealed.Text)
}

// repository has the versions of a policy file, of which the first was saved, and the second applied.
type repository struct {
	*fakeAgent
	first, second []byte
}

func newRepository(t *testing.T) repository {
	t.Helper()
	r := repository{fakeAgent: newAgent(t, twoHosts+"identity job "+keyOf("job").String()+"\njob /x read\n")}
	r.first = r.load(t).Saved()
	r.second = append(bytes.Clone(r.first), "b /second read\n"...)
	r.apply(t, File{Text: r.second, Deployed: true})
	return r
}

func TestOnlyAChangedFileIsJudged(t *testing.T) {
	const drift, outdated, differs, same = "drift", "outdated", "differs", "same"
	second := func(r repository) File { return File{Text: r.second} }
	reverted := func(r repository) File { return File{Text: r.first} }
	for _, c := range []struct {
		name     string
		drift    Edit
		file     func(repository) File
		want     string
		standing edition.Standing
	}{
		{"nothing has changed", nil, second, same, edition.Current},
		{"a revert", nil, reverted, differs, edition.Edited},
		{"a command", AddRules{"b /drift read"}, second, drift, edition.Drifted},
		{"a retirement", Retire{Who: "job", At: time.Now()}, second, drift, edition.Drifted},
		{"a revocation, which any file carries", Revoke{Who: "job"}, second, same, edition.Matches},
		{"another file that overwrites", File{Text: []byte(twoHosts), Overwrite: true}, second, drift, edition.Drifted},
		{"a revert after a command", AddRules{"b /drift read"}, reverted, outdated, edition.Edited},
		{"an edit after a command", AddRules{"b /drift read"}, func(r repository) File { return File{Text: append(r.second, "# x\n"...)} }, outdated, edition.Edited},
		{"--overwrite", AddRules{"b /drift read"}, func(r repository) File { return File{Text: r.second, Overwrite: true} }, differs, edition.Drifted},
		{"the same edit by hand", AddRules{"b /drift read"}, func(r repository) File { return File{Text: append(r.second, "b /drift read\n"...)} }, same, edition.Matches},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRepository(t)
			if c.drift != nil {
				r.apply(t, c.drift)
				r.log = r.log[:1] // the stamps need no earlier text
			}
			file := c.file(r)
			compared, err := r.load(t).Compare(t.Context(), file)
			got := same
			switch {
			case err != nil:
				t.Fatal(err)
			case compared.Drift:
				got = drift
			case errors.Is(compared.Outdated, ErrOutdated):
				got = outdated
			case compared.Text != nil:
				got = differs
			}
			standing, err := r.load(t).Standing(t.Context(), file.Text)
			if got != c.want || standing != c.standing || err != nil {
				t.Errorf("got %s and the standing %d, %v; want %s and %d", got, standing, err, c.want, c.standing)
			}
		})
	}
}

func TestDeletedLines(t *testing.T) {
	added := "identity c " + keyOf("c").String() + addedMark + "\n"
	own := "identity c " + keyOf("c").String() + "\n"
	for _, c := range []struct {
		name        string
		had, signed string // beside the saved lines: of the last applied file, and what was added to it
		saves, want bool
	}{
		{name: "a line of the file", had: own, want: true},
		{name: "a line that was added to it", signed: added},
		{name: "the same after a save", signed: added, saves: true, want: true},
		{name: "the same after a save and a commit", had: added, want: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newAgent(t, twoHosts)
			next := a.load(t).Saved()
			plan := a.plan(t, File{Text: append(bytes.Clone(next), c.had+"# a commit\n"...)})
			a.putInForce(t, plan.change.withEdition(append(plan.Text, c.signed...)))
			if c.saves {
				next = bytes.Replace(a.load(t).Saved(), []byte(added), nil, 1)
			}
			p := examine(a, a.load(t).now)
			p.written.seen = p.now.Signed
			p.origin, _ = acl.Parse(next)
			if got := p.deletedLines(next); got[keyOf("c")] != c.want || got[keyOf("b")] {
				t.Errorf("got %v", got)
			}
		})
	}
}
