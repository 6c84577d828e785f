package lives

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The groups of the network.
const (
	core = "@hosts" // its hosts read every path
	web  = "@web"
)

// host is a key, and what the operator believes of it.
type host struct {
	*machine
	name, key, group string
	invitation       *invitation // by which it came; nil: the policy names it
	plainName        string      // that it got the shared file with; empty: it has a configuration of its own

	gone    bool // its disk is destroyed
	out     bool // it is retired, revoked or overdue
	overdue bool // it is out only because it was away for longer than its invitation allows
	revoked bool
	outAt   int // the number of writes until it was out
}

func (h *host) member() bool { return !h.out }
func (h *host) live() bool   { return !h.out && h.running() }

type invitation struct {
	name, file, group string
	ended, revoked    bool
	toRenew           bool // a command has retired it, and has said how to renew it
}

// write is a put, or a delete if it has no value. No two puts have the same value.
type write struct {
	by    *host
	value string
}

// model is what the operator expects to find. It knows nothing of blocks, clocks or lines of a policy.
type model struct {
	values  map[string]string  // by path
	written map[string][]write // by path, the oldest first
	writes  int

	// A change that the admin has accepted may leave a path with a version that no running host has: its last reader is gone, or it was
	// replaced before the present readers came. Readers then wait for it, with an alarm, and a host that was away may still bring it.
	lossAccepted bool
	awaited      map[string]bool // paths that were changed while readers waited

	// What commands have announced since the last quiet phase.
	named   map[string]bool // paths that may lose their value or get an earlier one
	counted int             // further paths, of which they gave only the number
}

func newModel() *model {
	return &model{values: map[string]string{}, written: map[string][]write{}, awaited: map[string]bool{}, named: map[string]bool{}}
}

func (m *model) wrote(path string, w write) {
	m.written[path] = append(m.written[path], w)
	m.values[path] = w.value
	m.writes++
	delete(m.named, path)
	delete(m.awaited, path)
}

// announcement matches a warning about values: their number, and the rest of the line, with some of their paths.
var (
	announcement = regexp.MustCompile(`(?m)warning: .*?(\d+) (?:live value|deleted value|version)(.*)$`)
	pathInText   = regexp.MustCompile(`/[\w/-]+`)
)

// heard takes note of what a successful command printed.
func (m *model) heard(printed string) {
	for _, match := range announcement.FindAllStringSubmatch(printed, -1) {
		count, _ := strconv.Atoi(match[1])
		paths := pathInText.FindAllString(match[2], -1)
		for _, path := range paths {
			m.named[path] = true
		}
		m.counted += count - len(paths)
		m.lossAccepted = true
	}
}

// judge returns what is wrong with the values that the readers show, or nothing. Only a path that a command announced may differ from
// the model, and then it has no value, or one that was written there. A revoked key has no values.
func (m *model) judge(shown map[string]string) string {
	spare := m.counted
	for _, path := range slices.Sorted(maps.Keys(shown)) {
		value := shown[path]
		i := slices.IndexFunc(m.written[path], func(w write) bool { return w.value == value })
		switch {
		case value != "" && i < 0:
			return fmt.Sprintf("%s is %q, which no member wrote there", path, value)
		case value != "" && m.written[path][i].by.revoked:
			return fmt.Sprintf("%s is %q, although its author is revoked", path, value)
		case value == m.values[path] || m.named[path] || m.awaited[path]:
		case spare > 0:
			spare--
		default:
			return fmt.Sprintf("%s is %q in place of %q, and no command named it", path, value, m.values[path])
		}
	}
	return ""
}

// accept ends a quiet phase: the announced changes have happened, or never will, unless readers wait.
func (m *model) accept(shown map[string]string, waiting bool) {
	for path, value := range shown {
		if waiting && (value != m.values[path] || m.named[path]) {
			m.awaited[path] = true
		}
		m.values[path] = value
	}
	maps.DeleteFunc(m.named, func(path string, _ bool) bool {
		_, seen := shown[path]
		return seen
	})
	m.counted = 0
}

// meantFor reports whether the operator wants a host to have a path.
func meantFor(h *host, path string) bool {
	return h.group == core || strings.HasPrefix(path, "/web/") || strings.HasPrefix(path, "/hosts/"+h.name+"/")
}

func TestModelObjects(t *testing.T) {
	const lost = "syncagent: warning: this would lose 1 live value: /a\n"
	for _, c := range []struct{ printed, shown, want string }{
		{"", "new", ""},
		{"", "", "no command named it"},
		{"", "old", "no command named it"},
		{"syncagent: warning: this would lose 1 live value: /b\n", "", "no command named it"},
		{lost, "", ""},
		{lost, "old", ""},
		{lost, "stolen", "revoked"},
		{lost, "other", "no member wrote"},
		{"syncagent: warning: this would lose 1 live value; 1 at paths that this agent may not read\n", "", ""},
	} {
		m := newModel()
		m.wrote("/a", write{&host{revoked: true}, "stolen"})
		m.wrote("/a", write{&host{}, "old"})
		m.wrote("/a", write{&host{}, "new"})
		m.heard(c.printed)
		if got := m.judge(map[string]string{"/a": c.shown}); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q after %q: got %q, want %q", c.shown, c.printed, got, c.want)
		}
	}
}
