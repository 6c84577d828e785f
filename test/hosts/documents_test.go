package hosts

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// An example is one fenced block of a document. The examples of a document are listed in its order, and none may be missing:
// what stands there was typed here.
//
// A block of sh is typed on the hosts that the example names. In a block of console each command follows the name of its host, as in `web1$ date`, and
// other lines are what the command before them prints; "..." stands for any text. A block of yaml is pasted below the
// configuration that init or join wrote, and reloaded.
//
// before and then are lines of "HOST: SCRIPT". The first make what a reader has already, the others succeed soon afterwards. The
// host "lab" is this machine, which has the files of web1 in /mnt/web1/root. The host "admin" is the admin's machine, or web1 if
// the test has set up none.
type example struct {
	begins string // how the block begins
	on     string // the hosts, if the block does not name them
	before string
	then   string
	with   map[string]string   // what this reader writes in place of some words
	adapt  func(string) string // rewrites the block, where that depends on what has happened on the hosts
	saveAs string              // the block is the text of this file
	except string              // why no host types it: who runs it, or what it shows
}

// reader types a document, and fills in what others printed: the token of the network, and what joining hosts are called.
type reader struct {
	t        *testing.T
	hosts    map[string]*host
	token    string
	identity map[string]string
	domain   string   // that ends the names of the hosts; see harden
	entries  []string // of the services file, read but not yet applied
}

var (
	fences      = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	prompt      = regexp.MustCompile(`(?m)^(web\d|admin)\$ +(.*)$`)
	looks       = regexp.MustCompile(`^syncagent (hosts|status)\b`)
	anyToken    = regexp.MustCompile(`sat1[\w-]+`)
	anyIdentity = regexp.MustCompile(`identity (web\d) 12D3KooW\w+`)
	blanks      = regexp.MustCompile(` +`)
	noToken     = regexp.MustCompile(`\bTOKEN\b|sat1\.\.\.`)
	noIdentity  = regexp.MustCompile(`identity (web\d) 12D3KooW\w*\.\.\.`)
	invitedHost = regexp.MustCompile(`(web\d)-\.\.\.`)
)

// read types all blocks of a document.
func (r *reader) read(file string, examples ...example) {
	r.t.Helper()
	r.readText(file, textOf(r.t, file), examples)
}

// readBetween types the blocks from one heading of a document up to another, or to its end if that is empty. It is for a document
// whose parts need different hosts; together, the tests read all its parts.
func (r *reader) readBetween(file, heading, next string, examples ...example) {
	r.t.Helper()
	_, text, found := strings.Cut(textOf(r.t, file), "# "+heading+"\n")
	if found && next != "" {
		text, _, found = strings.Cut(text, "# "+next+"\n")
	}
	if !found {
		r.t.Fatalf("%s has no part from the heading %q to %q", file, heading, next)
	}
	r.readText(file, text, examples)
}

// textOf returns the text of a document.
func textOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// cutPage returns the text of a document before and after a heading, so that two tests can type all of it between them.
func cutPage(t *testing.T, file, heading string) (before, after string) {
	t.Helper()
	before, after, found := strings.Cut(textOf(t, file), "\n"+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", file, heading)
	}
	return before, after
}

// readText types all blocks of a text, which is a document or a part of it.
func (r *reader) readText(file, text string, examples []example) {
	r.t.Helper()
	for _, block := range fences.FindAllStringSubmatch(text, -1) {
		language, block := block[1], block[2]
		if len(examples) == 0 || !strings.HasPrefix(block, examples[0].begins) {
			r.t.Fatalf("%s: the examples in test/hosts do not have this block, or not here:\n%s", file, block)
		}
		e := examples[0]
		examples = examples[1:]
		if e.except != "" {
			continue
		}
		r.each(e.before, r.run)
		for word, other := range e.with {
			if !strings.Contains(block, word) {
				r.t.Fatalf("%s: there is no %q in\n%s", file, word, block)
			}
			block = strings.ReplaceAll(block, word, other)
		}
		if e.adapt != nil {
			block = e.adapt(block)
		}
		switch {
		case e.saveAs != "":
			block = "cat >" + e.saveAs + " <<'END'\n" + block + "END"
		case language == "console":
			r.console(block)
		case language == "yaml":
			block = "cd /etc/syncagent; [ -e as-written ] || cp syncagent.yaml as-written\n" +
				"cat as-written - >syncagent.yaml <<'END'\n" + block + "END\nsystemctl reload syncagent"
		case language != "sh" && e.adapt == nil:
			r.t.Fatalf("%s: nobody can type a block of %q:\n%s", file, language, block)
		}
		for name := range strings.FieldsSeq(e.on) {
			r.run(name, block)
		}
		r.eachSoon(e.then)
	}
	if len(examples) > 0 {
		r.t.Errorf("%s has no block that begins with %q", file, examples[0].begins)
	}
}

// blocksOf returns the text of all blocks of a document.
func blocksOf(t *testing.T, file string) (blocks []string) {
	t.Helper()
	for _, block := range fences.FindAllStringSubmatch(textOf(t, file), -1) {
		blocks = append(blocks, block[2])
	}
	return blocks
}

// typedAgain returns the block of a document that begins with some words.
func typedAgain(t *testing.T, file, begins string) string {
	t.Helper()
	for _, block := range blocksOf(t, file) {
		if strings.HasPrefix(block, begins) {
			return block
		}
	}
	t.Fatalf("%s has no block that begins with %q", file, begins)
	return ""
}

// rules returns the example of a block with lines of a policy. web1 adds them to the policy in force.
func rules(begins string) example {
	return example{begins: begins, on: "web1", adapt: func(lines string) string {
		return "cat >rules <<'END'\n" + lines + "END\nsyncagent acl show | sed '/^serial/r rules' >policy.txt; syncagent acl apply policy.txt"
	}}
}

// each gives every line of "HOST: SCRIPT" to its host.
func (r *reader) each(lines string, do func(name, script string) string) {
	r.t.Helper()
	for line := range strings.Lines(lines) {
		if name, script, ok := strings.Cut(strings.TrimSpace(line), ": "); ok {
			do(name, script)
		}
	}
}

// eachSoon waits until every line of "HOST: SCRIPT" succeeds.
func (r *reader) eachSoon(lines string) {
	r.t.Helper()
	r.each(lines, func(name, script string) string { return r.host(name).soon(r.fill(script)) })
}

func (r *reader) host(name string) *host {
	r.t.Helper()
	if name == "admin" && r.hosts[name] == nil {
		name = "web1"
	}
	if r.hosts[name] == nil {
		r.t.Fatalf("there is no host %q", name)
	}
	return r.hosts[name]
}

// fill puts what this network printed in place of what the documents shorten.
func (r *reader) fill(text string) string {
	text = noToken.ReplaceAllLiteralString(text, r.token)
	text = invitedHost.ReplaceAllString(text, "${1}"+r.domain+"-...")
	return noIdentity.ReplaceAllStringFunc(text, func(s string) string { return r.identity[strings.Fields(s)[1]] })
}

func (r *reader) run(name, script string) (out string) {
	r.t.Helper()
	if name == "lab" {
		if err := inLab(script); err != nil {
			r.t.Fatal(err)
		}
		return ""
	}
	out = r.host(name).must(r.fill(script))
	if found := anyToken.FindString(out); found != "" {
		r.token = found
	}
	for _, found := range anyIdentity.FindAllStringSubmatch(out, -1) {
		r.identity[found[1]] = found[0]
	}
	return out
}

func (r *reader) console(block string) {
	r.t.Helper()
	commands := prompt.FindAllStringSubmatch(block, -1)
	for i, printed := range prompt.Split(block, -1)[1:] {
		name, command := commands[i][1], commands[i][2]
		for end := time.Now().Add(patience); ; time.Sleep(betweenLooks) {
			out := r.run(name, command)
			lacks := r.lacks(out, printed)
			if lacks == "" {
				break
			}
			if !looks.MatchString(command) || time.Now().After(end) { // what is looked at may become true a moment later
				r.t.Errorf("%s does not print %q, but\n%s", command, lacks, out)
				break
			}
		}
	}
}

// lacks returns the first line of a document that a command did not print.
func (r *reader) lacks(out, document string) string {
	for line := range strings.Lines(document) {
		want := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(r.fill(line))), `\.\.\.`, `.*`)
		want = blanks.ReplaceAllString(want, `[ \t]+`) // the width of a column depends on the version and the names below it
		if !regexp.MustCompile(want).MatchString(out) {
			return line
		}
	}
	return ""
}

// harden hardens all hosts. A command that names a host of the policy then needs its domain.
func (r *reader) harden() {
	r.t.Helper()
	r.domain = domain
	for _, h := range r.hosts {
		h.harden()
	}
}

// network returns a reader with some hosts, web1 and so on. The first ones are members of a network already.
func network(t *testing.T, hosts, members int) *reader {
	t.Helper()
	r := &reader{t: t, hosts: start(t, hosts), identity: map[string]string{}}
	for i := 1; i <= members; i++ {
		name := fmt.Sprint("web", i)
		if i == 1 {
			r.run(name, "syncagent init --name web1; systemctl enable --now syncagent")
			continue
		}
		r.run(name, "syncagent join TOKEN --name "+name+"; systemctl enable --now syncagent")
		r.run("web1", "syncagent acl admit 'identity "+name+" 12D3KooW...'")
		r.host(name).soon("syncagent put /ready yes --wait all")
	}
	return r
}
