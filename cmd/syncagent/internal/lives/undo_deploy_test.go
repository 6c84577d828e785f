package lives

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// undoRepository is a deploy file with a policy, services and one directory, on a fleet of one host.
type undoRepository struct {
	*fleet
	file string
}

func newUndoRepository(t *testing.T) *undoRepository {
	r := &undoRepository{fleet: foundedFleet(t, 2)}
	must(t, os.Mkdir(filepath.Join(r.dir, "conf"), 0o755))
	ann := r.depot.run("id", "new", "ann", "--out", filepath.Join(r.dir, "ann.key")).stdout
	r.newFile("policy.txt", "identity ci "+r.depot.key+"\n"+ann+"\ngroup @web ci\ngroup @b\n@web peer\n@b peer\n@web / rw\n@b /conf read\nann /old read\n")
	r.newFile("services.yaml", "\"@web\":\n  mirrors:\n    # the site\n    - name: site\n      prefix: /conf\n      dir: /srv/site\n      hold: 1s\n      waves: [1, all]\n")
	for _, name := range []string{"a", "b", "c"} {
		r.publicFile("conf/"+name, "good")
	}
	r.file = r.newFile("deploy.yaml", "policy: policy.txt\nservices: services.yaml\ndirectories: [{dir: conf, prefix: /conf}]")
	r.apply()
	return r
}

// apply deploys the files. No host follows the services, so their wait fails.
func (r *undoRepository) apply(flags ...string) {
	r.t.Helper()
	r.exits(cli.ExitReplicas, "stored, but", append([]string{"apply", r.file, "--timeout", "5s", "--yes"}, flags...)...)
}

func (r *undoRepository) exits(code int, says string, args ...string) result {
	r.t.Helper()
	got := r.depot.try(args...)
	if got.code != code || !strings.Contains(got.stdout+got.stderr, says) {
		r.t.Fatalf("want exit code %d and %q\n%v\n%s", code, says, got, got.stdout)
	}
	time.Sleep(time.Second)
	return got
}

func (r *undoRepository) edit(name, old, next string) {
	text, err := os.ReadFile(filepath.Join(r.dir, name))
	must(r.t, err)
	r.publicFile(name, strings.Replace(string(text), old, next, 1))
}

// badCommit changes three values, the services and the policy, and returns its ID.
func (r *undoRepository) badCommit() string {
	r.edit("conf/a", "good", "bad")
	must(r.t, os.Rename(filepath.Join(r.dir, "conf/b"), filepath.Join(r.dir, "conf/d")))
	r.edit("services.yaml", "hold: 1s", "hold: 9s")
	r.edit("policy.txt", "ann /old read", "ann /old read\nann /conf read")
	r.apply("-m", "raise the limit")
	row := r.depot.changes()[0]
	if row.Changed != "3 values, services, policy" || row.Message != "raise the limit" {
		r.t.Fatalf("%+v", r.depot.changes())
	}
	return row.ID
}

func TestUndoOfADeployLeavesLaterChanges(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		id := r.badCommit()
		r.exits(cli.ExitOK, `hold: "1s" -> "9s"`, "log", id)
		r.depot.run("put", "/conf/c", "later")
		r.depot.run("acl", "apply", r.newFile("later.txt", r.depot.run("acl", "show").stdout+"\nann /later read\n"))
		services := strings.Replace(r.depot.run("services", "show").stdout, "  mirrors:\n", "  mirrors:\n    - {name: other, prefix: /other, dir: /srv/other}\n", 1)
		r.depot.run("services", "apply", r.newFile("later.yaml", services+"\n"))

		r.exits(cli.ExitOK, "- ann /conf read", "undo", id, "-y")
		if got := fmt.Sprint(userValues(r.depot)); got != "map[/conf/a:good /conf/b:good /conf/c:later]" {
			t.Error(got)
		}
		r.exits(cli.ExitDenied, "", "acl", "can", "ann", "read", "/conf")
		r.exits(cli.ExitOK, "", "acl", "can", "ann", "read", "/later")
		r.exits(cli.ExitOK, "/srv/other}\n    # the site\n    - name: site\n      prefix: /conf\n      dir: /srv/site\n      hold: 1s", "services", "show")
		r.exits(cli.ExitOK, "nothing to do", "undo", id, "-y")

		undo := r.depot.changes()[0]
		if undo.Changed != "3 values, services, policy" || undo.Message != "undo "+id {
			t.Fatalf("%+v", r.depot.changes())
		}
		r.exits(cli.ExitPrecondition, "--give-back", "undo", undo.ID, "-y")
		r.exits(cli.ExitOK, "", "undo", undo.ID, "-y", "--give-back")
		r.exits(cli.ExitOK, "hold: 9s", "services", "show")

		r.depot.run("services", "apply", r.newFile("later.yaml", strings.Replace(r.depot.run("services", "show").stdout, "9s", "7s", 1)+"\n"))
		r.exits(cli.ExitPrecondition, "@web: mirror site, in ", "undo", id, "-y")
		r.exits(cli.ExitOK, "bad", "get", "/conf/a")
	})
}

func TestApplyRefusesUndoneContentUntilItChanges(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		id := r.badCommit()
		r.exits(cli.ExitOK, "", "undo", id, "-y")
		r.edit("conf/c", "good", "unrelated")
		for _, repair := range []struct {
			names string
			do    func()
		}{
			{"put /conf/a", func() { r.edit("conf/a", "bad", "better") }},
			{"delete /conf/b", func() { r.publicFile("conf/b", "good") }},
			{"put /conf/d", func() { r.edit("conf/d", "good", "better") }},
			{"@web: change mirror site", func() { r.edit("services.yaml", "9s", "2s") }},
			{"policy: + ann /conf read", func() { r.edit("policy.txt", "ann /conf read", "ann /conf/a read") }},
		} {
			r.exits(cli.ExitPrecondition, repair.names, "plan", r.file)
			r.exits(cli.ExitPrecondition, "undone of the deploy "+id, "apply", r.file)
			repair.do()
		}
		r.apply()
		r.edit("conf/a", "better", "bad") // on purpose
		r.apply()

		r.exits(cli.ExitOK, "", "undo", r.depot.changes()[0].ID, "-y")
		r.exits(cli.ExitPrecondition, "put /conf/a", "apply", r.file)
		r.apply("--overwrite")
		r.exits(cli.ExitOK, "bad", "get", "/conf/a")
	})
}

func TestRepeatedUndoRefusesNoLaterCommit(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		r.edit("conf/a", "good", "bad")
		r.apply()
		id := r.depot.changes()[0].ID
		r.exits(cli.ExitOK, "", "undo", id, "-y")
		r.edit("conf/a", "bad", "good")
		r.apply()
		r.exits(cli.ExitOK, "nothing to do", "undo", id, "-y")
		r.edit("conf/a", "good", "bad") // on purpose
		r.apply()
	})
}

// A policy has the time of its arrival, which on a new host is later than that of all runs.
func TestShortLogOfANewHostListsNoPartOfAnOlderDeploy(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		r.badCommit()
		for n := range 8 {
			r.exits(cli.ExitOK, "", "put", fmt.Sprint("/other/", n), "v")
		}
		late := r.admit("web")
		r.agree(r.hosts...)
		all := r.depot.changes("-n", "1000")
		for _, row := range late.changes("-n", "5") {
			if !slices.ContainsFunc(all, func(other logRow) bool { return other.ID == row.ID }) {
				t.Errorf("%+v is not among %+v", row, all)
			}
		}
	})
}

// The values of a deploy may have needed the right that its policy gave, and its services a group.
func TestUndoOfADeployThatBroughtItsOwnRights(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		r.edit("policy.txt", "ann /old read", "ann /old read\nann / rw\ngroup @new ci\n@new /syncagent/services read")
		r.edit("services.yaml", "\"@web\"", "\"@new\": {mirrors: [{name: new, prefix: /conf, dir: /srv/new}]}\n\"@web\"")
		r.edit("conf/a", "good", "bad")
		r.apply("--key", filepath.Join(r.dir, "ann.key"))
		r.exits(cli.ExitOK, "@new: remove mirror new", "undo", r.depot.changes()[0].ID, "-y", "--timeout", "5s")
		r.exits(cli.ExitOK, "good", "get", "/conf/a")
		r.exits(cli.ExitDenied, "", "acl", "can", "ann", "write", "/conf")
		r.exits(cli.ExitPrecondition, "would bring back", "apply", r.file)
	})
}

func TestForgedRecordClaimsNothingOfOthers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		r.edit("policy.txt", "ann /old read", "ann /syncagent/deploys rw\nann /ann rw")
		r.apply()
		type version struct{ Version, Hash string }
		other := decode[version](t, r.depot.run("put", "/conf/a", "kept", "-o", "json"))[0].Version
		key := "--key=" + filepath.Join(r.dir, "ann.key")
		own := decode[version](t, r.depot.run("put", "/ann/x", "1", key, "-o", "json"))[0].Version
		policy := decode[version](t, r.depot.run("acl", "log", "-o", "json"))[0].Hash
		time.Sleep(time.Second)
		r.depot.run("put", "/syncagent/deploys/deploy/runs/forged", key, fmt.Sprintf(
			`{"format":1,"run":"forged","writes":[{"part":"values","version":%q},{"part":"values","version":%q}],"policy_hashes":[%q]}`, other, own, policy))
		rows := r.depot.changes()
		if rows[0].Changed != "/ann/x" || rows[1].Changed != "/conf/a" || rows[1].Who != "ci" || rows[2].Changed != "policy" {
			t.Fatalf("%+v", rows)
		}
		r.exits(cli.ExitOK, "", "undo", rows[0].ID, "-y")
		r.exits(cli.ExitOK, "kept", "get", "/conf/a")
		r.exits(cli.ExitOK, "", "acl", "can", "ann", "write", "/ann")

		// A write that only calls itself an undo stands in the way, like any other.
		first := decode[version](t, r.depot.run("put", "/ann/y", "1", "-o", "json"))[0].Version
		second := decode[version](t, r.depot.run("put", "/ann/y", "2", key, "-o", "json"))[0].Version
		_, id, _ := strings.Cut(first, "-")
		r.depot.run("put", "/syncagent/deploys/.undo/runs/forged", key,
			fmt.Sprintf(`{"format":1,"run":"forged","undoes":%q,"writes":[{"part":"values","version":%q}]}`, id, second))
		r.exits(cli.ExitPrecondition, "/ann/y, in ", "undo", id, "-y")
	})
}

// A host that may not read the records lists a deploy under the same ID, and a host that is off delays nothing.
func TestLogOnOtherHosts(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		b := r.admit("b")
		r.edit("conf/a", "good", "bad")
		r.apply()
		r.agree(r.hosts...)
		here, there := r.depot.changes()[0], b.changes()[0]
		if here.ID != there.ID || here.Result != "live on 2 of 2" {
			t.Errorf("%+v and %+v", here, there)
		}
		if got := b.try("undo", there.ID, "-y"); got.code != cli.ExitDenied {
			t.Error(got)
		}
		b.stop()
		time.Sleep(time.Second)
		began := time.Now()
		if row := r.depot.changes()[0]; row.Result != "live on 1 of 2" || time.Since(began) > 100*time.Millisecond {
			t.Errorf("%+v after %v", row, time.Since(began))
		}
	})
}

func TestStatusPageShowsTheRowsOfTheLog(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		r := newUndoRepository(t)
		r.badCommit()
		r.depot.run("put", "/ttl/one", "x", "--ttl", "6s")
		time.Sleep(10 * time.Second)
		var page []byte
		for range 2 { // the results follow the first look
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://agent/", nil)
			must(t, err)
			answer, err := r.depot.RoundTrip(request)
			must(t, err)
			page, err = io.ReadAll(answer.Body)
			must(t, errors.Join(err, answer.Body.Close()))
			time.Sleep(2 * time.Second)
		}
		_, section, _ := strings.Cut(string(page), `id="changes"`)
		section, _, _ = strings.Cut(section, "</section>")
		rows, log := strings.Split(section, "<tr data-key")[1:], r.depot.changes()
		if len(rows) != len(log) || strings.Contains(section, "raise the limit") || strings.Contains(section, "delete") {
			t.Fatalf("%s\n%+v", section, log)
		}
		for i, row := range log {
			if !strings.Contains(rows[i], row.ID) || !strings.Contains(rows[i], row.Changed) || !strings.Contains(rows[i], row.Result) {
				t.Errorf("%s\nis not %+v", rows[i], row)
			}
		}
	})
}
