package lives

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// layout is a way to get values into the files of an application. A mirror has a prefix, and a template has the other fields.
// In paths and texts, {role} and {self} stand for the names of the role and the host, and {place} for the host's number.
type layout struct {
	name        string
	prefix      string
	onlyService bool

	text   string   // of a template file
	stored string   // the path of a stored template
	reads  []string // the paths that a template may read
	// shows returns the paths whose words are in the template's output, given those of reads. nil: all of them.
	shows func(s stock, reads []string) []string
	// branches says that the template reads only its first path and those that it shows.
	branches bool
}

const (
	rolePrefix = appsPrefix + "/{role}"
	selfPrefix = topPrefix + "/hosts/{self}"
	pinPath    = "/pins/{role}/pin"    // only some hosts of the role may read it, which gives them an override with the same template
	pinAnchor  = "/pins/{role}/anchor" // all of them may read it, or the list of pins would be denied to the others
)

var layouts = []*layout{
	{name: "mirror of the role's files", prefix: rolePrefix},
	{name: "mirror of the shared certificate", prefix: certsPrefix},
	{name: "mirror of all roles' files", prefix: appsPrefix},
	{name: "mirror of a single file", prefix: certPath, onlyService: true},
	{name: "mirror of {self}", prefix: selfPrefix},
	{
		name:  "template",
		text:  `{{key "/cfg/app/{role}/conf"}} {{keyOrDefault "/cfg/app/certs/cert" ""}} {{keyOrDefault "/cfg/app/{role}/lease" ""}}`,
		reads: []string{rolePrefix + "/conf", certPath, rolePrefix + "/" + leaseName},
	},
	{
		name:  "template that differs by host",
		text:  `{{/* rack {place} */}}{{key "/cfg/app/{role}/conf"}}`,
		reads: []string{rolePrefix + "/conf"},
	},
	{
		name: "template with a switch", branches: true,
		text:  `{{if keyExists "/cfg/app/{role}/sub/extra"}}{{key "/cfg/app/{role}/conf"}}{{else}}{{key "/cfg/app/{role}/old"}}{{end}}`,
		reads: []string{rolePrefix + "/" + extraName, rolePrefix + "/conf", rolePrefix + "/old"},
		shows: func(s stock, reads []string) []string {
			if s[reads[0]] != nil {
				return reads[1:2]
			}
			return reads[2:]
		},
	},
	{
		name:  "template with an override of a shared value",
		text:  `{{$v := key "/cfg/app/{role}/conf"}}{{range ls "/pins/{role}"}}{{if eq .Key "pin"}}{{$v = .Value}}{{end}}{{end}}{{$v}}`,
		reads: []string{pinPath, rolePrefix + "/conf"},
		shows: firstPresent,
	},
	{
		name: "stored template with an override", stored: "/cfg/templates/{role}/" + defaultsName, prefix: selfPrefix,
		reads: []string{selfPrefix + "/" + overrideName, "/cfg/templates/{role}/" + defaultsName},
		shows: firstPresent,
	},
	{
		name: "stored template with editions", stored: "/cfg/templates/{role}/" + editionName, branches: true,
		reads: []string{"/cfg/templates/{role}/" + editionName, rolePrefix + "/conf", rolePrefix + "/old"},
		shows: func(s stock, reads []string) []string {
			if s[reads[0]].readsOld {
				return reads
			}
			return reads[:2]
		},
	},
}

// The layouts that subjects ask for.
var (
	roleLayout     = layoutOf("mirror of the role's files")
	certsLayout    = layoutOf("mirror of the shared certificate")
	appsLayout     = layoutOf("mirror of all roles' files")
	selfLayout     = layoutOf("mirror of {self}")
	pinLayout      = layoutOf("template with an override of a shared value")
	defaultsLayout = layoutOf("stored template with an override")
)

func layoutOf(name string) *layout {
	return layouts[slices.IndexFunc(layouts, func(l *layout) bool { return l.name == name })]
}

func firstPresent(s stock, reads []string) []string {
	return those(reads, func(p string) bool { return s[p] != nil })[:1]
}

func (l *layout) isTemplate() bool { return l.reads != nil }

// program is a mirror or template that all hosts of a role have, with the commands of its application.
type program struct {
	*layout
	name, role string
	waves      string // empty: none

	hold, timeout, checkTakes, restartTakes time.Duration

	startsIn time.Duration // its probe fails for so long after a restart

	service, check, onChange, probe, rollback, swap, shareOutput, lock bool

	namesHost     bool // its commands have the name of their host
	sharesProcess bool // it is one application with the other programs of its role that say so
}

func drawProgram(l luck, role string, number int, waves string, lock bool) *program {
	p := &program{layout: oneOf(l, layouts...), name: fmt.Sprint("app", number), role: role}
	if l.percent(30) { // the most common ones, which roles also share
		p.layout = oneOf(l, layouts[:3]...)
	}
	p.hold = oneOf(l, 3*time.Second, 3*time.Second, 5*time.Second)
	p.checkTakes = oneOf(l, 0, 0, 300*time.Millisecond, 1500*time.Millisecond)
	p.restartTakes = oneOf(l, 0, 0, 400*time.Millisecond, 2*time.Second)
	p.namesHost = l.percent(30)
	p.service = l.percent(15) || p.onlyService
	p.onChange = l.percent(92)
	p.lock = lock && p.onChange
	p.check = l.percent(35) || (p.lock && l.percent(55))
	p.probe = p.onChange && (l.percent(35) || (p.lock && l.percent(30)))
	p.rollback = p.onChange && l.percent(70)
	p.swap = !p.isTemplate() && !p.onlyService && l.percent(25)
	if l.percent(85) && (!p.lock || l.percent(70)) {
		p.waves = waves
		p.shareOutput = l.percent(55)
	}
	return p
}

// drawTimes chooses the timeout, and how long the application needs to come up. So many percent of those with a probe need longer than a
// hold. A bad value is probed until the timeout, which costs CPU time, so that is short where there is a probe.
func (p *program) drawTimes(l luck, slowShare int) {
	p.startsIn, p.timeout = warmUp, longTimeout
	if !p.probe {
		return
	}
	if !p.sharesProcess && l.percent(slowShare) {
		p.startsIn = p.hold + 2*time.Second
		if l.percent(25) { // longer than the default hold, but within its own
			p.startsIn, p.hold = 12*time.Second, 13*time.Second
		}
	}
	p.timeout = p.startsIn + oneOf(l, 4*time.Second, 4*time.Second, 7*time.Second, 29*time.Second)
	if p.sharesProcess { // the restart by another mirror must fit in
		p.timeout = max(p.timeout, 8*time.Second)
	}
}

// use gives the program another layout.
func (p *program) use(l *layout) { p.layout, p.swap = l, p.swap && !l.isTemplate() }

// features returns the names of what the program has.
func (p *program) features() []string {
	has := map[string]bool{
		"service": p.service, "check": p.check, "on_change": p.onChange, "probe": p.probe, "rollback": p.rollback, "swap": p.swap,
		"share_output": p.shareOutput, "restart_lock": p.lock, "waves " + p.waves: p.waves != "",
		"commands that name their host": p.namesHost, "two mirrors of one application": p.sharesProcess,
		"a start after the hold": p.startsIn > p.hold, fmt.Sprint("start of ", p.startsIn): p.probe,
		fmt.Sprint("timeout ", p.timeout): p.hasCommands(),
		fmt.Sprint("hold ", p.hold):       true, fmt.Sprint("check of ", p.checkTakes): p.check, fmt.Sprint("restart of ", p.restartTakes): p.onChange,
	}
	return append([]string{p.layout.name}, those(slices.Sorted(maps.Keys(has)), func(name string) bool { return has[name] })...)
}

func (p *program) hasCommands() bool { return p.check || p.onChange }

// lastCommand returns the one with which the test of a change ends.
func (p *program) lastCommand() string {
	switch {
	case p.probe:
		return probeCommand
	case p.onChange:
		return restartCommand
	}
	return checkCommand
}

// hasOwnFiles reports whether each host has other values.
func (p *program) hasOwnFiles() bool { return p.prefix == selfPrefix }

// app is a program on one host.
type app struct {
	*program
	node *node
	dir  string // has its files, and nothing else
}

func (a *app) String() string { return a.node.name + "/" + a.name }

// notices reports whether a command of the application fails with a word.
func (a *app) notices(w *word) bool {
	switch {
	case !w.harms(a), w.flaw == fromAfar:
		return false
	case w.flaw == typo:
		return a.check || a.onChange
	case w.flaw == crash:
		return a.onChange
	}
	return a.probe
}

func (a *app) expand(text string) string {
	return strings.NewReplacer("{role}", a.role, "{self}", a.node.name, "{place}", fmt.Sprint(a.node.place)).Replace(text)
}

// sources returns the prefixes from which the app gets values.
func (a *app) sources() []string {
	if a.isTemplate() {
		return strings.Fields(a.expand(strings.Join(a.reads, " ")))
	}
	return []string{a.expand(a.prefix)}
}

func (a *app) uses(p string) bool {
	return slices.ContainsFunc(a.sources(), func(prefix string) bool { return isBelow(p, prefix) })
}

func (a *app) listsPins() bool { return slices.Contains(a.reads, pinPath) }

// follows reports whether the app reads a path while the store has some values.
func (a *app) follows(s stock, p string) bool {
	if !a.uses(p) || !a.node.mayRead(p) {
		return false
	}
	return !a.branches || p == a.sources()[0] || slices.Contains(a.shows(s, a.sources()), p)
}

// showsWord reports whether the files of the app have a word while the store has some values.
func (a *app) showsWord(s stock, w *word) bool {
	return slices.Contains(a.wants(s).words(), w.String())
}

// wants returns the files that some values mean for the app.
func (a *app) wants(all stock) fileTree {
	s := maps.Clone(all)
	maps.DeleteFunc(s, func(p string, _ *word) bool { return !a.uses(p) || !a.node.mayRead(p) })
	if a.isTemplate() {
		shown := a.sources()
		if a.shows != nil {
			shown = a.shows(s, shown)
		}
		return fileTree{"conf": s.line(shown...)}
	}
	tree := fileTree{}
	for p := range s {
		name := cmp.Or(strings.TrimPrefix(p[len(a.expand(a.prefix)):], "/"), path.Base(p))
		tree[name] = s.line(p)
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			tree[dir+"/"] = ""
		}
	}
	return tree
}

// fileTree is the words in files, by their names. The name of a directory ends with a slash.
type fileTree map[string]string

func (t fileTree) names() []string { return slices.Sorted(maps.Keys(t)) }

// words returns all words, sorted.
func (t fileTree) words() []string {
	return slices.Sorted(strings.FieldsSeq(strings.Join(slices.Collect(maps.Values(t)), " ")))
}

func (a *app) files() fileTree { return filesIn(a.dir) }

// filesIn returns what an application finds in a directory. Like most, it follows links and skips hidden names.
func filesIn(dir string) fileTree {
	tree := fileTree{}
	var read func(below string)
	read = func(below string) {
		entries, _ := os.ReadDir(filepath.Join(dir, below)) // a missing directory has no files
		for _, e := range entries {
			name := below + e.Name()
			if strings.HasPrefix(e.Name(), ".") {
				continue
			}
			text, err := os.ReadFile(filepath.Join(dir, name))
			if err == nil {
				tree[name] = strings.Join(strings.Fields(string(text)), " ")
				continue
			}
			tree[name+"/"] = ""
			read(name + "/")
		}
	}
	read("")
	return tree
}

// longTimeout is longer than any command takes.
const longTimeout = 10 * time.Minute

// settings returns those that mirrors and templates share, by their names in the configuration. The timeout has another name as a flag.
func (a *app) settings(timeoutName string) map[string]string {
	s := map[string]string{}
	set := func(wanted bool, name, value string) {
		if wanted {
			s[name] = value
		}
	}
	set(a.check, "check", a.commandLine(checkCommand))
	set(a.onChange, "on_change", a.commandLine(restartCommand))
	set(a.probe, "probe", a.commandLine(probeCommand))
	set(a.probe || a.waves != "", "hold", a.hold.String())
	set(a.hasCommands(), timeoutName, a.timeout.String())
	set(a.rollback, "rollback", "true")
	set(a.swap, "swap", "directory")
	set(a.waves != "", "waves", a.waves)
	set(a.shareOutput, "share_output", "true")
	set(a.lock, "restart_lock", a.node.lockPrefix())
	set(a.stored != "", "from_store", "true")
	set(a.isTemplate() && a.prefix != "", "prefix", a.prefix)
	return s
}

// source returns the prefix of a mirror, or where its template is. The product expands {self} by itself.
func (a *app) source() string {
	if a.text != "" {
		return a.dir + ".tmpl"
	}
	return strings.ReplaceAll(cmp.Or(a.stored, a.prefix), "{role}", a.role)
}

// target returns the directory of a mirror, or its only file.
func (a *app) target() string {
	switch {
	case a.isTemplate():
		return filepath.Join(a.dir, "conf")
	case a.prefix == certPath:
		return filepath.Join(a.dir, path.Base(certPath))
	}
	return a.dir
}

// entry returns the app as an entry of the agent's configuration, or of the services file.
func (a *app) entry(settings map[string]string) string {
	fields := []string{fmt.Sprintf("name: %s, prefix: %q, dir: %s", a.name, a.source(), a.target())}
	if a.isTemplate() {
		fields[0] = fmt.Sprintf("name: %s, source: %s, destination: %s", a.name, a.source(), a.target())
	}
	for name, value := range settings {
		switch {
		case name == "waves":
			value = "[" + value + "]"
		case value != "true":
			quoted, _ := json.Marshal(value) // a string always can be
			value = string(quoted)
		}
		fields = append(fields, name+": "+value)
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

// arguments returns the app as a command of its own.
func (a *app) arguments() []string {
	args := []string{"mirror", a.source(), a.target()}
	if a.isTemplate() {
		args = []string{"render", a.source(), a.target(), "--follow"}
	}
	for name, value := range a.settings("command_timeout") {
		args = append(args, "--"+strings.ReplaceAll(name, "_", "-")+"="+value)
	}
	return append(args, "--state-dir", a.dir+".state")
}
