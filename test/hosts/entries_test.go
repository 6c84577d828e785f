package hosts

import (
	"regexp"
	"strings"
	"testing"
)

// entry returns the example of a block with entries for the services file. They wait for the next addEntries.
func (r *reader) entry(begins string) example {
	return example{begins: begins, adapt: func(block string) string {
		r.entries = append(r.entries, block)
		return block
	}}
}

// addEntries returns the example of the block that edits and applies the services file. Its editor adds the waiting entries.
func (r *reader) addEntries(then string) example {
	return example{begins: "syncagent services", on: "admin", then: then, adapt: func(block string) string {
		file := r.run("admin", "syncagent services show 2>/dev/null")
		for _, entry := range r.entries {
			file = withEntry(file, entry)
		}
		r.entries = nil
		return "cat >edited <<'END'\n" + file + "END\nexport EDITOR='cp edited'\n" + block
	}}
}

// addEntriesAsLinked adds the waiting entries where a page only links to the commands.
func (r *reader) addEntriesAsLinked() {
	r.t.Helper()
	e := r.addEntries("")
	r.run(e.on, e.adapt(typedAgain(r.t, "docs/services.md", e.begins)))
}

// addRules returns the example of a block with rules that the admin adds with acl edit.
func addRules(begins string) example {
	return example{begins: begins, on: "admin", adapt: editPolicy}
}

// editPolicy returns the script that adds rules to the policy.
func editPolicy(lines string) string {
	return "cat >added-rules <<'END'\n" + lines + "END\nEDITOR='cat added-rules >>' syncagent acl edit"
}

var firstGroup = regexp.MustCompile(`(?m)^".*\n(?:(?: .*)?\n)*`)

// withEntry edits a services file as docs/services.md says. A block that begins with the name of a list belongs to the first group.
func withEntry(file, block string) string {
	head, entries, _ := strings.Cut(block, "\n")
	if strings.HasPrefix(head, `"@`) {
		return file + block
	}
	end := firstGroup.FindStringIndex(file)[1]
	list := regexp.MustCompile(`(?m)^` + head + `\n(?:(?:   .*)?\n)*`).FindStringIndex(file[:end])
	if list == nil {
		return file[:end] + block + file[end:]
	}
	return file[:list[1]] + entries + file[list[1]:]
}

func TestWithEntry(t *testing.T) {
	file := "\"@hosts\":\n  mirrors:\n    - a\n"
	for _, block := range []string{"\"@db\":\n  templates:\n    - b\n", "  templates:\n    - c\n", "  mirrors:\n    - d\n\n    - e\n", "  mirrors:\n    - f\n"} {
		file = withEntry(file, block)
	}
	const want = "\"@hosts\":\n  mirrors:\n    - a\n    - d\n\n    - e\n    - f\n  templates:\n    - c\n\"@db\":\n  templates:\n    - b\n"
	if file != want {
		t.Errorf("got\n%swant\n%s", file, want)
	}
}
