package lives

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// The application has three directories of files. The mirror web keeps two of them, and the mirror api the third.
var appDirs = []string{"web/left", "web/right", "api/main"}

// rendered is the first word in the file of a template.
const rendered = "rendered"

// appFile is a file of the application. It is either mirrored, or a template that shows a list with one item.
type appFile struct {
	id        int
	dir, name string
	word      string // no other file or version has it
	list      string // empty: the file is mirrored
	item      string
}

func (f appFile) destination() string { return path.Join(f.dir, f.name) }
func (f appFile) isTemplate() bool    { return f.list != "" }

// blueprint describes the state that a commit asks for.
type blueprint struct {
	files    []appFile
	release  string // the part of the prefix of web that a commit can change
	timeout  int    // of the command of web, in seconds
	rollback bool   // of both mirrors
	narrow   bool   // each template has its list as its prefix; otherwise it may read everything
}

// commit is a blueprint in git.
type commit struct {
	blueprint
	number   int // a newer commit has a higher one
	subject  string
	squashes int // how many commits it replaces at the tip of the branch
	depth    int // of its checkout; 0: the whole history
	date     int // in Unix seconds, and in no order
}

func (c *commit) String() string { return fmt.Sprint("commit ", c.number) }

// prefixes returns the prefix of each directory of the repository.
func (b blueprint) prefixes() map[string]string {
	web := "/web/" + b.release
	return map[string]string{"web/left": web + "/left", "web/right": web + "/right", "api/main": "/api/main", "templates": "/templates", "lists": "/lists"}
}

// sources returns the files in the directories of the repository.
func (b blueprint) sources() map[string]string {
	files := map[string]string{"templates/README": "templates", "lists/README": "lists"} // git has no empty directories
	for _, f := range b.files {
		if !f.isTemplate() {
			files[f.destination()] = f.word
			continue
		}
		list := "/lists/" + f.list
		if b.narrow {
			list = "/"
		}
		files[fmt.Sprint("templates/t", f.id)] = fmt.Sprintf("%s %s {{ range ls %q }}{{ .Value }}{{ end }}", rendered, f.word, list)
		files["lists/"+f.list+"/item"] = f.item
	}
	return files
}

func (b blueprint) deployFile() string {
	text := "services: services.yaml\ndirectories:\n"
	prefixes := b.prefixes()
	for _, dir := range slices.Sorted(maps.Keys(prefixes)) {
		text += fmt.Sprintf("  - {dir: %s, prefix: %s}\n", dir, prefixes[dir])
	}
	return text
}

// servicesFile returns the services of an application that has its files below root.
func (b blueprint) servicesFile(root string) string {
	text := "\"@web\":\n  mirrors:\n"
	text += fmt.Sprintf("    - {name: web, prefix: /web/%s, dir: %s/web, on_change: reload web, rollback: %t, timeout: %ds}\n", b.release, root, b.rollback, b.timeout)
	text += fmt.Sprintf("    - {name: api, prefix: /api, dir: %s/api, on_change: reload api, rollback: %t}\n", root, b.rollback)
	heading := "  templates:\n"
	for _, f := range those(b.files, appFile.isTemplate) {
		prefix := ""
		if b.narrow {
			prefix = ", prefix: /lists/" + f.list
		}
		text += fmt.Sprintf("%s    - {name: t%d, source: /templates/t%[2]d, from_store: true, destination: %s/%s, on_change: reload t%[2]d%[5]s}\n",
			heading, f.id, root, f.destination(), prefix)
		heading = ""
	}
	return text
}

// fleetState describes a fleet from outside, with a text for each value, file, loaded file and service.
type fleetState map[string]string

// The keys of a fleetState begin with one of these.
const (
	aValue   = "the value "
	aFile    = "the file "
	aLoaded  = "the loaded "
	aService = "the service "
)

// inForce returns the state of a fleet that runs the blueprint.
func (b blueprint) inForce() fleetState {
	s := fleetState{aService + "web": "/web/" + b.release, aService + "api": "/api"}
	for name, text := range b.sources() {
		for dir, prefix := range b.prefixes() {
			if rest, inside := strings.CutPrefix(name, dir+"/"); inside {
				s[aValue+path.Join(prefix, rest)] = text
			}
		}
	}
	for name, text := range b.destinations() {
		s[aFile+name] = text
		s[aLoaded+name] = text
	}
	for _, f := range those(b.files, appFile.isTemplate) {
		s[fmt.Sprint(aService, "t", f.id)] = fmt.Sprint("/templates/t", f.id)
	}
	return s
}

// destinations returns the files that the application is to have.
func (b blueprint) destinations() map[string]string {
	files := map[string]string{}
	for _, f := range b.files {
		files[f.destination()] = f.word
		if f.isTemplate() {
			files[f.destination()] = strings.Join([]string{rendered, f.word, f.item}, " ")
		}
	}
	return files
}

// differences returns a line for each text that differs from the wanted one. It leaves out an unwanted rendered file:
// docs/services.md says that the file of a removed template stays.
func (s fleetState) differences(want fleetState) (lines string) {
	for _, key := range keysOf(s, want) {
		isLeftover := want[key] == "" && strings.HasPrefix(s[key], rendered) && !strings.HasPrefix(key, aValue)
		if s[key] != want[key] && !isLeftover {
			lines += fmt.Sprintf("\n\t%s is %q, want %q", key, s[key], want[key])
		}
	}
	return lines
}

// keysOf returns the keys that any of some maps has, sorted.
func keysOf[M ~map[string]string](all ...M) (keys []string) {
	for _, m := range all {
		keys = slices.AppendSeq(keys, maps.Keys(m))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// userMemory records the runs that were started and their exit codes. The judge derives the allowed states from it.
type userMemory struct {
	confirmed *commit   // the newest with exit code 0; nil: none
	possible  []*commit // the fleet may have parts of these: confirmed, and newer ones that were started
	settled   bool      // the last round has promised that one of them is in force
	raced     bool      // runs on two hosts have overlapped and one has failed, so the fleet may have a mixture

	// What held at any time of the last round, in which hosts have passed from one commit to the next.
	passing []*commit
	mixing  bool
	empty   bool // the fleet had no commit before
}

// maySelect reports whether a path is in a directory of a commit that the fleet may have.
func (m *userMemory) maySelect(path string) bool {
	for _, c := range m.possible {
		for _, prefix := range c.prefixes() {
			if isBelow(path, prefix) {
				return true
			}
		}
	}
	return false
}

// begin notes the runs that are about to start.
func (m *userMemory) begin(runs []applyRun) {
	m.empty = m.confirmed == nil
	for _, r := range runs {
		if m.empty || r.commit.number > m.confirmed.number {
			m.possible = append(m.possible, r.commit)
		}
	}
}

// end notes how they have ended.
func (m *userMemory) end(endings []ending) {
	succeeded, failed := -1, -1 // the newest commit of each
	for _, e := range endings {
		if !e.succeeded() {
			failed = max(failed, e.commit.number)
			continue
		}
		succeeded = max(succeeded, e.commit.number)
		if m.confirmed == nil || e.commit.number > m.confirmed.number {
			m.confirmed = e.commit
		}
	}
	m.settled = succeeded >= 0 && succeeded >= failed
	m.mixing = m.raced || (failed >= 0 && endings[0].host != endings[len(endings)-1].host)
	m.raced = m.mixing && !m.settled
	m.passing = m.possible
	m.possible = those(m.possible, func(c *commit) bool { return m.confirmed == nil || c.number >= m.confirmed.number })
}
