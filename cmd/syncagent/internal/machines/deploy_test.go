package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// repository is what `plan` and `apply` read.
type repository struct {
	*fleet
	policy string // without the lines that commits change
}

func newRepository(t *testing.T) repository {
	r := repository{fleet: newFleet(t)}
	_, shown := r.hosts[0].run("", "acl", "show")
	r.policy = regexp.MustCompile(`(?m)^(serial|signature|# parent|# history) .*\n`).ReplaceAllString(shown, "")
	r.write("deploy.yaml", "policy: policy.txt\nservices: services.yaml\ndirectories: [{dir: app, prefix: /app}]")
	return r
}

func (r repository) write(name, text string) {
	file := filepath.Join(r.top, "repo", name)
	must(r.t, os.MkdirAll(filepath.Dir(file), 0o755))
	must(r.t, os.WriteFile(file, []byte(text+"\n"), 0o644))
}

// commit gives a group the hosts a and b, and a mirror whose check wants a word in the file.
func (r repository) commit(group, wanted, content string) {
	r.write("policy.txt", fmt.Sprintf("%sgroup %s a b\n%[2]s /syncagent/services read", r.policy, group))
	r.write("services.yaml", fmt.Sprintf(`%q: {mirrors: [{name: app, prefix: /app, dir: '%s/{self}/srv/app', check: 'grep -q %s $SYNCAGENT_STAGED/conf', on_change: 'echo >>%[2]s/reloads'}]}`,
		group, r.top, wanted))
	r.write("app/conf", content)
}

// expect runs a command, and compares its exit code and its output.
func (r repository) expect(command string, code int, patterns ...string) {
	r.t.Helper()
	got, says := r.hosts[0].run("", append(strings.Fields(command), filepath.Join(r.top, "repo/deploy.yaml"))...)
	if got != code {
		r.t.Fatalf("%s: exit code %d, want %d:\n%s", command, got, code, says)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(says) {
			r.t.Fatalf("%s does not print %s:\n%s", command, pattern, says)
		}
	}
}

func (r repository) allHave(content string) {
	r.t.Helper()
	for _, m := range r.hosts {
		if has, _ := os.ReadFile(m.dir + "/srv/app/conf"); string(has) != content+"\n" {
			r.t.Fatalf("%s has %q, want %q", m.name, has, content)
		}
	}
}

func TestEachCommitTakesOneApply(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)

	t.Log("a new group, its service, and the values that its check needs")
	r.commit("@old", "one", "one")
	r.expect("plan", cli.ExitDiffers, "@old: add mirror app", "would reload: a b$")
	r.expect("apply", cli.ExitOK)
	r.allHave("one")
	r.expect("plan", cli.ExitOK)
	r.expect("apply", cli.ExitOK, "nothing to do")

	t.Log("values that the hosts refuse stop the run, and stay refused")
	r.write("app/conf", "typo")
	r.expect("plan", cli.ExitDiffers, `^  \+typo$`, "would reload: a b$")
	services, _ := os.ReadFile(filepath.Join(r.top, "repo/services.yaml"))
	r.write("services.yaml", strings.Replace(string(services), "echo >>", "echo again >>", 1)) // the check stays
	r.expect("apply", cli.ExitReplicas, "^policy .* unchanged", "^values .* not in force", "^services .* not applied")
	r.expect("apply", cli.ExitReplicas, "^values .* not in force")
	r.expect("plan", cli.ExitDiffers, "stored values are not in force on b")
	r.allHave("one")

	t.Log("values that only the new check accepts")
	r.commit("@old", "two", "two")
	r.expect("apply", cli.ExitOK, "^values .* applied", "^services .* applied")
	r.allHave("two")

	t.Log("a renamed group keeps its service, and reloads nothing")
	reloads, _ := os.ReadFile(r.top + "/reloads")
	r.commit("@new", "two", "two")
	r.expect("plan", cli.ExitDiffers, "would reload: none$")
	r.expect("apply", cli.ExitOK, "^policy .* applied, and in force")
	r.expect("plan", cli.ExitOK)
	if after, _ := os.ReadFile(r.top + "/reloads"); len(after) != len(reloads) {
		t.Errorf("%d reloads", len(after)-len(reloads))
	}
	r.write("app/conf", "two again")
	r.expect("apply", cli.ExitOK)
	r.allHave("two again")

	t.Log("a group stays until its hosts have accepted the services without it")
	r.commit("@third", "three", "two again")
	r.expect("apply", cli.ExitReplicas, "^policy .* partly", "^services .* not in force")
	r.expect("apply", cli.ExitReplicas, "^policy .* partly")
	r.commit("@third", "three", "three")
	r.expect("apply", cli.ExitOK)
	r.expect("plan", cli.ExitOK)
	r.allHave("three")
}

func TestApplyWaitsForAHostThatJoinsAGroup(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)
	r.commit("@app", "one", "one")
	r.write("policy.txt", r.policy+"group @app a\n@app /syncagent/services read")
	r.expect("apply", cli.ExitOK)
	r.commit("@app", "one", "one")
	r.expect("plan", cli.ExitDiffers, "would reload: b$")
	r.expect("apply", cli.ExitOK)
	r.allHave("one")
}

func TestPlanShowsDriftThatHostsDoNotRunYet(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)
	r.commit("@app", "one", "one")
	r.expect("apply", cli.ExitOK)
	_, shown := r.hosts[0].run("", "services", "show")
	if code, says := r.hosts[0].run(strings.Replace(shown, "-q one", "-q two", 1), "services", "apply", "-", "--wait=all"); code != cli.ExitReplicas {
		t.Fatalf("exit code %d, want a refusal:\n%s", code, says)
	}
	r.expect("plan", cli.ExitDiffers, "@app: change mirror app", "this is drift")
}

// serve gives all hosts some services. SRV stands for a directory of each host.
func (r repository) serve(entries string) {
	r.write("policy.txt", r.policy+"group @app a b\n@app /syncagent/services read")
	r.write("services.yaml", `"@app": {`+strings.ReplaceAll(entries, "SRV", r.top+"/{self}/srv")+"}")
}

func (r repository) remove(name string) { must(r.t, os.Remove(filepath.Join(r.top, "repo", name))) }

// sawOnly compares the lines that the commands of the hosts have logged since the last call.
func (r repository) sawOnly(want ...string) {
	r.t.Helper()
	seen, _ := os.ReadFile(r.top + "/seen")
	for line := range strings.Lines(string(seen)) {
		if !slices.Contains(want, strings.TrimSpace(line)) {
			r.t.Fatalf("a command saw %q, want one of %q", line, want)
		}
	}
	must(r.t, os.WriteFile(r.top+"/seen", nil, 0o644))
}

func TestNoFileGoesBeforeItsReplacement(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)
	r.write("deploy.yaml", "policy: policy.txt\nservices: services.yaml\ndirectories: [{dir: app, prefix: /app}, {dir: texts, prefix: /texts}]")
	look := fmt.Sprintf("on_change: 'echo $(ls $HOME/srv/app) >>%s/seen'", r.top)
	mirror := "mirrors: [{name: app, prefix: /app, dir: 'SRV/app', " + look + "}]"
	r.serve(mirror)
	r.write("app/conf", "static")
	r.write("app/old", "renamed")
	r.write("texts/README", "")
	r.expect("apply", cli.ExitOK)

	t.Log("a file is renamed while its mirror gets another setting")
	r.remove("app/old")
	r.write("app/renamed", "renamed")
	mirror = strings.Replace(mirror, "name: app,", "name: app, max_delete: 0.9,", 1)
	r.serve(mirror)
	r.expect("apply", cli.ExitOK)
	r.sawOnly("conf old", "conf renamed")

	t.Log("a file stays for as long as the template that replaces it lacks a value")
	r.remove("app/conf")
	r.write("texts/conf", `{{ key "word" }}`)
	r.serve(mirror + ", templates: [{name: conf, source: /texts/conf, from_store: true, prefix: /texts, destination: 'SRV/app/conf', " + look + "}]")
	for range 2 {
		r.expect("apply", cli.ExitReplicas, "template conf on b: no value at /texts/word", "^values .*/app +not applied")
		r.allHave("static")
	}
	r.write("texts/word", "rendered")
	r.expect("apply", cli.ExitOK)
	r.allHave("rendered\n")
	r.expect("plan", cli.ExitOK)
	r.sawOnly("conf renamed")

	t.Log("a template that may read everything changes, and only what it does read has to stay")
	wide := func(word string) {
		r.write("texts/"+word, word)
		r.write("texts/"+word+".tmpl", `{{ key "/texts/`+word+`" }}`)
		r.serve(mirror + ", templates: [{name: conf, source: /texts/" + word + ".tmpl, from_store: true, destination: 'SRV/app/conf', " + look + "}]")
		r.expect("apply", cli.ExitOK)
		r.allHave(word + "\n")
	}
	wide("one")
	r.remove("texts/one")
	r.remove("texts/one.tmpl")
	r.remove("app/renamed")
	r.write("app/second", "renamed")
	wide("two")
	r.sawOnly("conf renamed", "conf second")

	t.Log("the template becomes a file again")
	r.remove("texts/two")
	r.remove("texts/two.tmpl")
	r.write("app/conf", "static again")
	r.serve(mirror)
	r.expect("apply", cli.ExitOK)
	r.allHave("static again")
	r.sawOnly("conf second")
}

func TestRepositoryBuildsANewFleet(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)
	entries := `registrations: [{name: web, path: "/backends/web/{self}", text: up, ttl: 1m}],
  mirrors: [{name: copies, prefix: /backends, dir: 'SRV/copies', on_change: 'ls $HOME/srv/copies/web'}],
  templates: [
    {name: list, source: /app/list, from_store: true, prefix: /backends, destination: 'SRV/app/conf'},
    {name: pool, source: /app/pool, from_store: true, prefix: /backends, destination: 'SRV/pool', check: 'grep -q up $HOME/srv/pool', check_in_place: true}]`
	r.serve(entries)
	r.write("app/list", `{{ range safeLs "web" }}{{ .Key }}{{ end }}`)
	r.write("app/pool", `{{ range ls "web" }}{{ .Value }}{{ end }}`)
	r.expect("apply", cli.ExitOK)
	r.allHave("ab")

	t.Log("the list moves to another path")
	r.serve(strings.ReplaceAll(entries, "/backends", "/servers"))
	r.expect("apply", cli.ExitOK)
	r.allHave("ab")

	t.Log("a template that has worked does not take a mistyped prefix")
	r.serve(strings.Replace(strings.ReplaceAll(entries, "/backends", "/servers"), "prefix: /servers, destination", "prefix: /sevrers, destination", 1))
	r.expect("apply", cli.ExitReplicas, "template list: it is incomplete")
}

func TestServicesApplySaysThatATemplateWaits(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)
	r.serve("")
	r.hosts[0].run("", "acl", "apply", r.top+"/repo/policy.txt")
	r.write("text", `{{ key "typo" }}`)
	r.serve("templates: [{name: conf, source: '" + r.top + "/repo/text', prefix: /p0, destination: 'SRV/conf'}]")
	code, says := r.hosts[0].run("", "services", "apply", r.top+"/repo/services.yaml", "--wait", "all")
	if code != cli.ExitOK || !strings.Contains(says, "template conf on b: no value at /p0/typo") {
		t.Errorf("exit code %d:\n%s", code, says)
	}
}

// The services file does not say which values a template reads, so the hosts are asked.
func TestPolicyLeavesATemplateItsValues(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)
	policy := strings.Replace(r.policy, "b / rw\n", "", 1) + "group @app b\n@app /syncagent/services read\n@app /app/text read\n"
	r.write("policy.txt", policy+"@app /app/used read\n@app /app/unused read")
	r.write("services.yaml", fmt.Sprintf(`"@app": {templates: [{name: app, source: /app/text, from_store: true, prefix: /app, destination: '%s/rendered'}]}`, r.top))
	r.write("app/text", `{{ key "used" }}`)
	r.write("app/used", "1")
	r.write("app/unused", "2")
	r.expect("apply --keep", cli.ExitOK)

	r.write("policy.txt", policy+"@app /app/unused read")
	r.expect("plan", cli.ExitPrecondition, "@app /app read  # for template app .* on b$")
	r.write("policy.txt", policy+"@app /app/used read")
	r.expect("apply", cli.ExitOK)
}
