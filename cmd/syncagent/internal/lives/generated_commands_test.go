package lives

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/trigger"
)

// The commands of the applications are functions, which stand in for processes, so that they can take virtual time.

const (
	warmUp     = time.Second             // most applications need so long to come up
	incubation = 1500 * time.Millisecond // a late sickness shows so long after that; it is within every hold
)

var errCommand = errors.New("exit status 1")

// machinery is the state of all applications of a fleet, and runs their commands. It is safe for concurrent use.
type machinery struct {
	book *logbook

	mu        sync.Mutex
	words     map[string]*word
	processes map[*app]*process
	dead      map[*node]bool
	sluggish  map[*node]bool // its applications come up only after their timeout
	delayed   map[*word]bool // the command that it makes slow has begun
}

// process is what an application has made of its last restart.
type process struct {
	loaded []string
	upAt   time.Duration // when that ended; forever while it runs
	starts time.Duration // how long it then needs to come up
	needs  int           // it is down until it loads a word with this number or a higher one; 0: it needs none
	ruined int           // the same after a word that ruins it, which the checks of other hosts do not see
}

func newMachinery(book *logbook) *machinery {
	return &machinery{
		book: book, words: map[string]*word{}, processes: map[*app]*process{},
		dead: map[*node]bool{}, sluggish: map[*node]bool{}, delayed: map[*word]bool{},
	}
}

// with runs a function that uses the fields.
func (m *machinery) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// commandLine returns a command of the application as its settings have it. Hosts of a role have the same, apart from their own name.
func (a *app) commandLine(command string) string {
	line := fmt.Sprintf("simulated %s %s of %s", command, a.name, a.role)
	if a.namesHost {
		line += " on " + a.node.name
	}
	if command == checkCommand {
		line += ` "$SYNCAGENT_STAGED"`
	}
	return line
}

// contextOf returns the context for the agent and the services of a host.
func (m *machinery) contextOf(n *node) context.Context {
	return trigger.WithStandIn(context.Background(), func(ctx context.Context, args, env []string) ([]byte, error) {
		line := args[len(args)-1]
		switch {
		case strings.HasSuffix(line, wrongFlag):
			return nil, errCommand
		case slices.Contains(args, "follow"):
			return n.units.step(ctx, args)
		}
		for _, a := range n.apps {
			for _, command := range []string{checkCommand, restartCommand, probeCommand} {
				if strings.HasPrefix(line, a.commandLine(command)) {
					return m.run(ctx, a, command, env)
				}
			}
		}
		return nil, fmt.Errorf("%s has no command %q", n.name, args)
	})
}

func variable(env []string, name string) (value string) {
	for _, pair := range env {
		if rest, is := strings.CutPrefix(pair, name+"="); is {
			value = rest
		}
	}
	return value
}

// signature ends the output of the application's failed commands.
func (a *app) signature() string { return "<" + a.String() + " says so>" }

// run runs a command. One that fails prints its files.
func (m *machinery) run(ctx context.Context, a *app, command string, env []string) (output []byte, err error) {
	words, takes := m.start(a, command, env)
	end := m.book.begin(a, command, words)
	finished := takes == 0 || pause.For(ctx, takes)
	result, blameless := m.finish(a, command, words)
	if !finished {
		result, blameless = cutShort, false
	}
	end(result, blameless)
	if result == succeeded {
		return nil, nil
	}
	return fmt.Appendln(nil, "cannot use", strings.Join(words, " "), a.signature()), errCommand
}

// start returns the words that a command sees, and how long it takes.
func (m *machinery) start(a *app, command string, env []string) (words []string, takes time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.processes[a]
	switch command {
	case checkCommand:
		words, takes = filesIn(variable(env, "SYNCAGENT_STAGED")).words(), a.checkTakes
	case restartCommand:
		words, takes = a.files().words(), a.restartTakes
		p.loaded, p.upAt, p.starts = words, forever, a.startsIn
		if m.sluggish[a.node] {
			p.starts = a.timeout + reaction
		}
	case probeCommand:
		words = p.loaded
	}
	for _, text := range words {
		w := m.words[text]
		if w != nil && w.slows == command && !m.delayed[w] {
			m.delayed[w] = true
			takes = min(takes+w.delay, a.timeout-time.Second)
		}
	}
	return words, takes
}

// finish returns the result of a command. Under a lock, the check is that of docs/restart-lock.md: it also fails while another member
// is down, unless its own is.
func (m *machinery) finish(a *app, command string, words []string) (result outcome, blameless bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, now := m.processes[a], m.book.now()
	has := func(flaws ...flaw) bool {
		return slices.ContainsFunc(words, func(text string) bool {
			w := m.words[text]
			return w != nil && w.harms(a) && slices.Contains(flaws, w.flaw)
		})
	}
	if command == restartCommand {
		p.upAt = now
		m.noteRuin(a, p)
	}
	switch {
	case has(typo):
		return refused, false
	case m.lacksPart(a, words):
		return tooEarly, false
	case command == checkCommand && a.lock && m.isPeerDown(a.node):
		return refused, true
	case command == checkCommand:
		return succeeded, false
	case has(crash), p.ruined > 0:
		return refused, false
	case m.dead[a.node], m.lacksValue(p):
		return refused, true
	case command == restartCommand:
		return succeeded, false
	case has(sickness), has(lateSickness) && now >= p.upAt+p.starts+incubation:
		return refused, false
	case now < p.upAt+min(p.starts, a.timeout-time.Second):
		return tooEarly, false
	case now < p.upAt+p.starts:
		return refused, true
	case m.isRestarting(a, now) && now < p.upAt+a.timeout-a.restartTakes-warmUp: // a later probe can still pass in time
		return tooEarly, false
	case m.isRestarting(a, now):
		return refused, true
	}
	return succeeded, false
}

// lacksPart reports whether one of some words needs another one, which a partner of the application has not put in place yet.
func (m *machinery) lacksPart(a *app, words []string) bool {
	return slices.ContainsFunc(words, func(text string) bool {
		w := m.words[text]
		return w != nil && w.needs != nil && slices.ContainsFunc(a.partners(), func(partner *app) bool {
			return !slices.Contains(partner.files().words(), w.needs.String())
		})
	})
}

// noteRuin records whether the words that an application has just loaded ruin it, or end that.
func (m *machinery) noteRuin(a *app, p *process) {
	for _, text := range p.loaded {
		w := m.words[text]
		switch {
		case w == nil:
		case w.ruins > 0 && w.harms(a):
			p.ruined = w.ruins
			return
		case w.number >= p.ruined:
			p.ruined = 0
		}
	}
}

func (m *machinery) lacksValue(p *process) bool {
	return p.needs > 0 && !slices.ContainsFunc(p.loaded, func(text string) bool { return m.words[text] != nil && m.words[text].number >= p.needs })
}

// forgetMetNeeds ends the need of each application that has loaded its new value. A later chapter may remove that value.
func (m *machinery) forgetMetNeeds() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.processes {
		if !m.lacksValue(p) {
			p.needs = 0
		}
	}
}

// isPeerDown reports whether another host of the role is down, and this one is not.
func (m *machinery) isPeerDown(n *node) bool {
	down := map[*node]bool{}
	for a, p := range m.processes {
		if a.role == n.role && (m.dead[a.node] || m.lacksValue(p)) {
			down[a.node] = true
		}
	}
	return len(down) > 0 && !down[n]
}

// isRestarting reports whether another mirror of the same application has just restarted it.
func (m *machinery) isRestarting(a *app, now time.Duration) bool {
	return a.sharesProcess && slices.ContainsFunc(a.node.apps, func(other *app) bool {
		return other != a && other.sharesProcess && now < m.processes[other].upAt+warmUp
	})
}

// outsideProbe is the --probe of a rollout. It fails twice whenever hosts are added, as an application does that is coming up. It then
// passes once, and from then on fails if one of these hosts has a word whose harm only shows from outside.
type outsideProbe struct {
	deploy *deploy
	apps   []*app
	book   *logbook

	hosts string // of its last run
	count int    // of the runs with these
	runs  []appRun
}

func (p *outsideProbe) run(_ context.Context, _, env []string) ([]byte, error) {
	hosts := variable(env, "SYNCAGENT_HOSTS")
	isAdded := func(name string) bool { return !slices.Contains(strings.Fields(p.hosts), name) }
	if slices.ContainsFunc(strings.Fields(hosts), isAdded) {
		p.hosts, p.count = p.hosts+" "+hosts, 0
	}
	p.count++
	suffers := func(a *app) bool {
		return slices.Contains(strings.Fields(hosts), a.node.name) && slices.ContainsFunc(p.deploy.change.bad(), func(path string) bool {
			w := p.deploy.change[path]
			return w.flaw == fromAfar && w.harms(a) && slices.Contains(a.files().words(), w.String())
		})
	}
	r := appRun{at: p.book.now(), ended: p.book.now(), command: probeCommand, result: succeeded}
	switch {
	case p.count == 1 && (len(p.runs) == 0 || p.runs[len(p.runs)-1].passed()):
		r.result = tooEarly
	case p.count == 2 && p.runs[len(p.runs)-1].result == tooEarly && r.at < p.runs[len(p.runs)-1].at+warmUp+tick:
		r.result = tooEarly
	case p.count != 3 && slices.ContainsFunc(p.apps, suffers):
		r.result = refused
	}
	p.runs = append(p.runs, r)
	p.book.note("the rollout's probe of %s: %s", hosts, r.result)
	if !r.passed() {
		return nil, errCommand
	}
	return nil, nil
}
