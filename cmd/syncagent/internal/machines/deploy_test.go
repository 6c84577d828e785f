package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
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
