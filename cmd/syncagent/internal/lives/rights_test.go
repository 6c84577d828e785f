package lives

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// An administrator loses data only by asking for it. The model knows what was deployed, and nothing of void versions or keep lines.

// routine is a company whose days the dice decide.
type routine struct {
	*company
	dice    *rand.Rand
	serials []int // of the policies that admit the present hosts
}

// A chore is a routine change of rights. It concerns an author who has just deployed.
type chore struct {
	name   string
	author string // job: a key with a rule of its own; person: one in the team; host; empty: a job or a person
	do     func(*routine, author)
}

var chores = []chore{
	{"rotate", "", (*routine).rotate},
	{"retire", "", func(r *routine, a author) { r.acl("retire", a.name) }},
	{"rebuild", "host", (*routine).rebuild},
	{"narrow", "job", func(r *routine, a author) { r.edit("^"+a.name+" /app rw", a.name+" /app read", "--keep") }},
	{"change a team", "person", func(r *routine, a author) { r.edit(`^(group +@team.*) `+a.name+`( |$)`, "$1$2", "--keep") }},
	{"apply the same text", "", (*routine).applyFromGit},
	{"revert", "", (*routine).revert},
}

func TestModel_ChangeOfRightsChangesNoData(t *testing.T) {
	testkit.Slow(t)
	first := testkit.Seed(t)
	for seed := first; seed < first+uint64(*count); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &routine{company: newCompany(t), dice: rand.New(rand.NewPCG(seed, 0))}
				for range max(1, *steps/20) {
					for _, i := range r.dice.Perm(len(chores)) {
						r.day(chores[i])
					}
				}
				for _, h := range r.hosts {
					r.switchOn(h)
				}
				r.deployAs(r.anyAuthor(""), true)
			})
		})
	}
}

// day has a good deploy, a second one that may be bad and that a host may miss, and then a chore.
func (r *routine) day(c chore) {
	r.t.Log("--- ", c.name)
	r.serials = append(r.serials, decode[struct{ Serial int }](r.t, r.depot.run("acl", "show", "-o", "json"))[0].Serial)
	who := r.anyAuthor(c.author)
	r.deployAs(who, true)
	if r.flip() {
		r.anyWeb().stop()
		r.settle()
	}
	next := who
	if r.flip() {
		next = r.anyAuthor("")
	}
	r.deployAs(next, r.dice.IntN(3) == 0)

	r.unnoticed(func() { c.do(r, who) })
	if r.flip() {
		r.unnoticed(func() { r.applyFromGit(who) })
	}
	earlier := r.deploys[len(r.deploys)-2]
	r.wantStored(r.last())
	r.wantStored(earlier, "--at", r.before)
	r.switchOn(r.anyWeb())
	if r.flip() {
		r.change(r.depot, earlier, "restore", "/app", "--at", r.before, "--yes")
		r.wantStored(earlier)
		r.settle()
	}
}

func (r *routine) flip() bool    { return r.dice.IntN(2) == 0 }
func (r *routine) anyWeb() *host { return r.hosts[1+r.dice.IntN(2)] }

func (c *company) switchOn(h *host) {
	if !h.running() {
		h.start()
		c.settle()
	}
}

// anyAuthor returns an author of a kind who may deploy. That of a host has only a name.
func (r *routine) anyAuthor(kind string) author {
	switch kind {
	case "host":
		return author{name: r.anyWeb().name}
	case "":
		kind = []string{"job", "person"}[r.dice.IntN(2)]
	}
	for _, a := range r.authors {
		if strings.HasPrefix(a.name, kind) && r.depot.try("acl", "can", a.key, "rw", "/app").code == cli.ExitOK {
			return a
		}
	}
	if kind == "job" {
		return r.hire(kind, "NAME /app rw")
	}
	return r.hire(kind, "group @team NAME")
}

func (r *routine) hostOf(a author) *host {
	return r.hosts[slices.IndexFunc(r.hosts, func(h *host) bool { return h.name == a.name })]
}

// deployAs changes the first file, and changes, deletes or leaves each of the others.
func (r *routine) deployAs(a author, good bool) {
	state := maps.Clone(r.last())
	for i, name := range appFiles {
		switch {
		case i == 0 || r.flip():
			state[name] = fmt.Sprint(name, len(r.deploys), ".")
		case r.flip():
			delete(state, name)
		}
	}
	if !good {
		state[appFiles[0]] += "bad."
	}
	if a.file == "" {
		r.switchOn(r.hostOf(a))
		r.deploy(r.hostOf(a), state)
	} else {
		r.deploy(r.depot, state, "--key", a.file)
	}
	r.settle()
}

func (r *routine) rotate(a author) {
	r.acl("admit", "identity "+a.name+" "+r.newAuthor(a.name).key, "--replace")
}

func (r *routine) rebuild(a author) {
	h := r.hostOf(a)
	h.stop()
	must(r.t, os.RemoveAll(h.dir))
	r.agree(r.on()...)
	r.install(h, "--replace")
	r.serials = nil
}

// applyFromGit applies the policy as a repository has it: without a serial, comments, signatures and kept versions.
func (r *routine) applyFromGit(author) {
	r.edit(`^(serial|#|signature|keep).*\n`, "", "--keep")
}

// revert goes back by up to three days; the log has no more.
func (r *routine) revert(author) {
	back := 1 + r.dice.IntN(min(3, len(r.serials)))
	r.acl("revert", fmt.Sprint(r.serials[len(r.serials)-back]), "--keep")
}

// startBeforeNetwork has the mirrors of a host run when it gets a policy, and then the writes that it has missed.
func (c *company) startBeforeNetwork(h *host) {
	c.isolate(h)
	h.start()
	time.Sleep(10 * time.Second)
	c.network.Set(nil, 0)
}

func TestDroppedVersionStaysInFilesUntilItsAuthorIsDistrusted(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t)
		job, web := c.hire("job", "NAME /app rw"), c.hosts[1]
		c.deploy(c.depot, c.last().with(values{"a": "a1."}), "--key", job.file)
		c.settle()
		web.stop()
		c.settle()
		c.deploy(c.depot, c.last().with(values{"a": "bad."}))
		c.settle()
		c.unnoticed(func() {
			c.edit("^"+job.name+" /app rw", "", "--drop")
			c.startBeforeNetwork(web)
		})

		web.stop()
		must(t, os.RemoveAll(filepath.Join(web.dir, "out")))
		c.switchOn(web)

		// No keep line names the version, as if the admin's host had compacted it.
		c.unnoticed(func() { c.acl("revoke", job.name) })

		c.acl("revoke", job.name, "--drop")
		time.Sleep(time.Minute)
		for _, h := range c.hosts {
			if got := h.mirrored() + h.read("rendered/text"); got != "b0.c0.b0.c0." {
				t.Errorf("after the revocation, %s has %q", h.name, got)
			}
		}
	})
}

func TestDroppedVersionStaysInFilesIfItsAuthorOnlyLosesItsName(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t)
		job := c.hire("job", "NAME /app rw")
		c.deploy(c.depot, c.last().with(values{"a": "a1."}), "--key", job.file)
		c.settle()
		c.deploy(c.depot, c.last().with(values{"a": "bad."}))
		c.settle()
		c.unnoticed(func() {
			c.edit("^"+job.name+" /app rw", "", "--drop")
			c.edit("^identity "+job.name+" .*", "", "--keep")
		})
	})
}

func TestDroppedVersionWithoutASuccessorLeavesAHostThatWasOff(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t)
		job, web, without := c.hire("job", "NAME /app rw"), c.hosts[1], c.last()
		c.deploy(c.depot, without.with(values{"d": "d1."}), "--key", job.file)
		c.settle()
		web.stop()
		c.edit("^"+job.name+" /app rw", "", "--drop")
		c.deploys = append(c.deploys, without)
		c.startBeforeNetwork(web)
		c.settle()
	})
}

// Other hosts may still have or run a version that the admin's host has compacted since the lockout.
func TestLateDropVoidsCompactedVersions(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t)
		other, job := c.hire("other", "NAME /jobs rw"), c.hire("job", "NAME /jobs rw")
		for _, a := range []author{other, job} {
			c.depot.run("put", "/jobs/"+a.name, "first", "--key", a.file)
			c.depot.run("put", "/jobs/"+a.name, "second", "--key", a.file)
			c.acl("revoke", a.name, "--keep-all")
		}
		for _, h := range c.hosts {
			h.stop()
		}
		time.Sleep(8 * day)
		for _, h := range c.hosts {
			h.start()
		}
		time.Sleep(2 * time.Hour)
		c.depot.run("compact")
		if left := c.depot.run("acl", "revoke", job.name, "--since", "30d").stdout; strings.Count(left, "/jobs/") != 1 {
			t.Fatalf("the first version is not compacted:\n%s", left)
		}
		c.acl("revoke", job.name, "--drop")
		if policy := c.policy(); strings.Count(policy, "\nkeep ") != 2 {
			t.Errorf("only the two versions of the other key should stay:\n%s", policy)
		}
	})
}
