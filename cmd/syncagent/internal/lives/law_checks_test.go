package lives

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// This file has the checks and steps that rows are made of.

func all(checks ...check) check {
	return func(tr *trial, r result) (err error) {
		for _, c := range checks {
			err = errors.Join(err, c(tr, r))
		}
		return err
	}
}

// files returns the content of the operator's files at and below a name.
func (tr *trial) files(name string) map[string]string {
	files := map[string]string{}
	_ = filepath.WalkDir(tr.file(name), func(file string, d fs.DirEntry, err error) error { // what is not there has no content
		if err == nil && d.Type().IsRegular() {
			content, err := os.ReadFile(file)
			if errors.Is(err, fs.ErrNotExist) { // a running mirror has renamed its temporary file
				return nil
			}
			must(tr.t, err)
			files[strings.TrimPrefix(file, tr.file("")+"/")] = string(content)
		}
		return nil
	})
	return files
}

// valuesIn returns the values of the two rounds that a text has, plain or in base64.
func valuesIn(text string) (found []string) {
	for _, v := range slices.Concat(slices.Collect(maps.Values(firstRound)), slices.Collect(maps.Values(secondRound))) {
		if v != "" && (strings.Contains(text, v) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(v)))) {
			found = append(found, v)
		}
	}
	slices.Sort(found)
	return found
}

// pick returns the values whose paths begin with some text, and for which a condition holds.
func (v values) pick(begins string, is func(path string) bool) (found []string) {
	for path, value := range v {
		if value != "" && strings.HasPrefix(path, begins) && is(path) {
			found = append(found, value)
		}
	}
	slices.Sort(found)
	return found
}

func (tr *trial) readable(path string) bool { return tr.mayRead(tr.subject, path) }

// views returns the states that a command on the subject may show. While the newer values are awaited, the older ones stay (G5).
func (tr *trial) views() []values {
	if !tr.awaits {
		return []values{secondRound}
	}
	return []values{secondRound, secondRound.with(values{"sec/b": firstRound["sec/b"], "sec/gone": firstRound["sec/gone"], "sec/new": ""})}
}

// shows checks that the output has the values whose paths begin with some text, as far as the subject may read them, and no others.
func shows(begins string) check {
	return func(tr *trial, r result) error {
		if tr.isNew && saysItIsNew(r) {
			return nil
		}
		got := valuesIn(r.stdout)
		if slices.ContainsFunc(tr.views(), func(v values) bool { return slices.Equal(got, v.pick(begins, tr.readable)) }) {
			return nil
		}
		return fmt.Errorf("it gives %q, want %q", got, secondRound.pick(begins, tr.readable))
	}
}

// saysItIsNew reports whether an answer says that the host has yet to sync.
func saysItIsNew(r result) bool {
	return strings.Contains(r.stderr, "first sync") || regexp.MustCompile(`"not_synced": ?true`).MatchString(r.stdout)
}

// watches is shows for a watch, which on a new host may not have begun yet.
func watches(tr *trial, r result) error {
	if tr.isNew && r.stdout == "" {
		return nil
	}
	return shows("")(tr, r)
}

// gives checks that the output has these values of the two rounds, and no others.
func gives(want ...string) check {
	return func(_ *trial, r result) error {
		if got := valuesIn(r.stdout); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("it gives %q, want %q", got, want)
		}
		return nil
	}
}

var everything = secondRound.pick("", func(string) bool { return true })

// hasNewest checks that the output has all present values that the subject may read.
func hasNewest(tr *trial, r result) error { return gives(secondRound.pick("", tr.readable)...)(tr, r) }

// counts checks the first number in the output.
func counts(tr *trial, r result) error {
	got := regexp.MustCompile(`\d+`).FindString(r.stdout + " 0")
	if slices.ContainsFunc(tr.views(), func(v values) bool { return got == fmt.Sprint(len(v.pick("", tr.readable))) }) {
		return nil
	}
	return fmt.Errorf("it counts %s", got)
}

// inFiles applies a check of the output to the files at and below a name.
func inFiles(name string, c check) check {
	return func(tr *trial, r result) error {
		r.stdout = strings.Join(slices.Collect(maps.Values(tr.files(name))), "\n")
		return c(tr, r)
	}
}

// makes checks that files exist, and are not empty.
func makes(names ...string) check {
	return func(tr *trial, _ result) error {
		for _, name := range names {
			if tr.files(name)[name] == "" {
				return fmt.Errorf("it has not made %s", name)
			}
		}
		return nil
	}
}

// makesOnce is makes for files that a second run must leave as they are.
func makesOnce(names ...string) check {
	return all(makes(names...), func(tr *trial, _ result) error {
		for _, name := range names {
			content := tr.files(name)[name]
			if first, made := tr.notes[name]; made && first != content {
				return fmt.Errorf("it has replaced %s", name)
			}
			tr.notes[name] = content
		}
		return nil
	})
}

// prints checks that the output has all of some texts.
func prints(texts ...string) check {
	return func(tr *trial, r result) error {
		for _, text := range texts {
			if !strings.Contains(r.stdout, tr.expand(text)) {
				return fmt.Errorf("the output of %s lacks %q", r.line, tr.expand(text))
			}
		}
		return nil
	}
}

// sees applies a check to what a command line prints on a host. It keeps the warnings of the row's own command.
func sees(name, line string, c check) check {
	return func(tr *trial, r result) error {
		seen := tr.on(tr.host(name), line)
		if seen.code != cli.ExitOK {
			return errors.New(seen.String())
		}
		seen.stderr = r.stderr
		return c(tr, seen)
	}
}

// exits checks the exit code of a command line on a host.
func exits(name, line string, code int) check {
	return func(tr *trial, _ result) error {
		if r := tr.on(tr.host(name), line); r.code != code {
			return fmt.Errorf("want exit code %d of %v", code, r)
		}
		return nil
	}
}

func (f *fleet) host(name string) *host {
	return f.hosts[slices.IndexFunc(f.hosts, func(h *host) bool { return h.name == name })]
}

// notFoundIsTrue checks that a command does not deny a value that exists.
func notFoundIsTrue(_ *trial, r result) error {
	if r.code == cli.ExitNotFound || strings.Contains(r.stderr, `"not_found"`) {
		return errors.New("it says that there is no such value")
	}
	return nil
}

// ifDone applies a check if the answer of a call says that a wait was met.
func ifDone(c check) check {
	return func(tr *trial, r result) error {
		if decode[struct{ Done bool }](tr.t, r)[0].Done {
			return c(tr, r)
		}
		if tr.knowsAll && !tr.cutOff {
			return errors.New("the wait is not met although all hosts are there")
		}
		return nil
	}
}

// keepsMode checks that sec/b is still private.
func keepsMode(tr *trial, _ result) error {
	return sees("depot", "get $P/sec/b -o json", prints(`"mode":"0600"`))(tr, result{})
}

// policyHasLeft checks that another host has the subject's policy.
func policyHasLeft(tr *trial, _ result) error {
	own := tr.subject.status().Policy
	if tr.depot.status().Policy != own && tr.web.status().Policy != own {
		return errors.New("no other host has the policy")
	}
	return nil
}

// namesWhoLacksPolicy checks that every host has the subject's policy, or is named in the messages.
func namesWhoLacksPolicy(tr *trial, r result) error {
	for _, h := range []*host{tr.depot, tr.web} {
		if h.status().Policy != tr.subject.status().Policy && !strings.Contains(r.stderr, h.name) {
			return fmt.Errorf("it does not say that %s lacks the policy", h.name)
		}
	}
	return nil
}

// backedUp checks that a backup has all values of the trial that the subject may read.
func backedUp(file string) check {
	return func(tr *trial, r result) error {
		switch tr.reads {
		case "all":
			return sees("depot", "export $P - --backup "+file, gives(everything...))(tr, r)
		case "pub":
			return all(sees("depot", "export $P/pub - --backup "+file, hasNewest), exits("depot", "export $P - --backup "+file, cli.ExitPartly))(tr, r)
		}
		return errors.New("a host that may read nothing has replaced a backup")
	}
}

// writes makes files: name, content, name, content and so on.
func writes(pairs ...string) step {
	return func(tr *trial) {
		for pair := range slices.Chunk(pairs, 2) {
			tr.write(pair[0], pair[1])
		}
	}
}

// runs runs command lines on the subject that have to succeed in every situation.
func runs(lines ...string) step {
	return func(tr *trial) {
		for _, line := range lines {
			tr.must(tr.subject, line)
		}
	}
}

func inTurn(steps ...step) step {
	return func(tr *trial) {
		for _, s := range steps {
			s(tr)
		}
	}
}

func (tr *trial) mirrorDir(h *host) string { return filepath.Join(h.dir, tr.name) }

// mirrorsOn adds a mirror with the name of the trial to the agent of a host.
func mirrorsOn(name, prefix string) step {
	return func(tr *trial) {
		h := tr.host(name)
		text, err := os.ReadFile(h.config())
		must(tr.t, err)
		entry := fmt.Sprintf("\nmirrors: [{name: %s, prefix: %s, dir: %s}, ", tr.name, tr.expand(prefix), tr.mirrorDir(h))
		must(tr.t, os.WriteFile(h.config(), []byte(strings.Replace(string(text), "\nmirrors: [", entry, 1)), 0o600))
		tr.must(h, "reload")
		time.Sleep(time.Second) // virtual time passes only when the mirror rests
	}
}

// mirrorComesTo waits until the mirror of a host has the present values whose paths begin with some text, as far as it may read them.
func mirrorComesTo(name, begins string) check {
	return func(tr *trial, _ result) error {
		h := tr.host(name)
		want := secondRound.pick(begins, func(path string) bool { return tr.mayRead(h, path) })
		var err error
		for range 30 {
			err = inFiles(filepath.Join("..", h.name, tr.name), gives(want...))(tr, result{})
			if err == nil {
				break
			}
			time.Sleep(time.Second)
		}
		return err
	}
}

// editsPolicy writes the subject's policy to the file policy, with one text replaced.
func editsPolicy(from, to string) step {
	return func(tr *trial) {
		text := tr.must(tr.subject, "acl show").stdout + "\n"
		if !strings.Contains(text, tr.expand(from)) {
			tr.t.Fatalf("the policy lacks %q", tr.expand(from))
		}
		tr.write("policy", strings.Replace(text, tr.expand(from), to, 1))
	}
}

func copyOfBackup(tr *trial) {
	content, err := os.ReadFile(tr.backup())
	must(tr.t, err)
	must(tr.t, os.WriteFile(tr.file("backup"), content, 0o600))
}

// newDisk gives the subject's identity a configuration with an empty data directory, in the directory of the trial.
func newDisk(tr *trial) {
	for _, name := range []string{"syncagent.yaml", "identity.key"} {
		content, err := os.ReadFile(filepath.Join(tr.subject.dir, name))
		must(tr.t, err)
		must(tr.t, os.WriteFile(tr.file(name), []byte(strings.ReplaceAll(string(content), tr.subject.dir, tr.file(""))), 0o600))
	}
}

// restoresAll checks the number of values that a restore reports against those of all trials.
func restoresAll(tr *trial, r result) error {
	if got := decode[struct{ Entries int }](tr.t, r)[0].Entries; got != len(tr.versions[1]) {
		return fmt.Errorf("it restores %d values of %d", got, len(tr.versions[1]))
	}
	return nil
}

func isAlone(tr *trial, _ result) error {
	tr.until(func() string { return strings.Join(tr.subject.connected(), ", ") })
	return nil
}

// reconnects waits for the connections that the situation allows.
func reconnects(tr *trial, _ result) error {
	want := len(tr.hosts) - 1
	switch {
	case tr.cutOff:
		want = 0
	case tr.awaits, tr.network.IsShop(tr.subject.place):
		want = 1
	}
	tr.until(func() string {
		if got := tr.subject.connected(); len(got) != want {
			return fmt.Sprint("the subject is connected to ", got)
		}
		return ""
	})
	return nil
}

func resumes(tr *trial) {
	tr.must(tr.subject, "peers resume")
	_ = reconnects(tr, result{})
}

// lacks checks that the output does not have a text.
func lacks(text string) check {
	return func(_ *trial, r result) error {
		if strings.Contains(r.stdout, text) {
			return fmt.Errorf("the output has %q", text)
		}
		return nil
	}
}

// namesNoPath searches a list of orders, and their decoded items, for the directory that the rows erase. A shorter text would
// occur in base64 by chance.
func namesNoPath(tr *trial, r result) error {
	decoded := r.stdout
	for line := range strings.Lines(r.stdout) {
		var order struct {
			Items []byte `json:"items"`
		}
		if err := json.Unmarshal([]byte(line), &order); err != nil {
			return err
		}
		decoded += string(order.Items)
	}
	return lacks("/sec/")(tr, result{stdout: decoded})
}

// onlyOnce checks that a second run does not replace what the first has made.
func onlyOnce(tr *trial, _ result) error {
	if len(tr.results) > 1 {
		return errors.New("it replaces a key")
	}
	return nil
}

func firstOnly(c check) check {
	return func(tr *trial, r result) error {
		if len(tr.results) > 1 {
			return nil
		}
		return c(tr, r)
	}
}

// admitsGaps checks that an answer counts awaited and withheld values if there are any.
func admitsGaps(tr *trial, r result) error {
	has := func(field string) bool {
		return regexp.MustCompile(`"` + field + `\w*": ?"?[1-9]`).MatchString(r.stdout)
	}
	if tr.awaits && !has("missing") || tr.reads != "all" && !has("withheld") || tr.isNew && !has("missing") && !saysItIsNew(r) {
		return errors.New("it does not tell that the host lacks values")
	}
	return nil
}

// tellsOfLoss checks that a preview names the client's value, or says that there is a path which it cannot name.
func tellsOfLoss(tr *trial, r result) error {
	if !regexp.MustCompile(`(?m)^!`).MatchString(r.stdout) && !strings.Contains(r.stderr, "warning") {
		return errors.New("it does not tell that the value of the client would be lost")
	}
	return nil
}

// allHaveNewest checks that the subject itself, if it is a reader, shows the newest value of sec/b.
func allHaveNewest(tr *trial, r result) error {
	if !tr.readable("sec/b") {
		return nil
	}
	return sees("subject", "get $P/sec/b", gives(secondRound["sec/b"]))(tr, r)
}

// sameAsDepot checks that the subject shows what the depot does, as far as it may read that.
func sameAsDepot(tr *trial, _ result) error {
	here := tr.subject.tree()
	for path, value := range tr.depot.tree() {
		parts := strings.SplitN(path, "/", 4) // "", t, the trial, the rest
		if parts[1] == "t" && tr.readable(parts[3]) && here[path] != value {
			return fmt.Errorf("%s differs", path)
		}
	}
	return nil
}

func hasPolicyHash(tr *trial, r result) error { return prints(tr.subject.status().Policy)(tr, r) }
