package source

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/sync/template"
)

// This file saves a rendering one request for each key. A read is answered from a list that the rendering has of a prefix above it.
// When several reads below one prefix have gone to the agent, that prefix is listed ahead, unless it is much larger than the job.
//
// The template cannot tell the difference: it depends only on what it has asked for, and meets only the errors of those reads.

// Limits of reading ahead.
const (
	firstAhead     = 4        // requests below a prefix before it is considered
	pathsPerAsk    = 16       // a request costs about as much as this many paths of a list
	pathsPerListed = 4        // a template may read several values for each one that it has listed
	bytesPerPath   = 4 << 10  // on average; larger values would cost more than the requests that they save
	bytesPerName   = 1 << 10  // on average; such values add little to a list of their names
	entryBytes     = 256      // of memory for a value without its text
	maxAhead       = 96 << 20 // bytes in one rendering: a little more than a template may read
)

// area is a complete list of a prefix.
type area struct {
	prefix string
	values []template.Value // sorted by path
	texts  bool             // the values have their contents, except those in large
	large  map[string]bool  // the paths whose content needs a download
}

// find returns the value of a path.
func (a *area) find(path string) (v template.Value, there bool) {
	i, there := slices.BinarySearchFunc(a.values, path, byPath)
	if there {
		v = a.values[i]
	}
	return v, there
}

// below returns the values at and below a prefix.
func (a *area) below(prefix string) (values []template.Value) {
	if v, there := a.find(prefix); there {
		values = append(values, v)
	}
	begin := record.Join(prefix, "")
	first, _ := slices.BinarySearchFunc(a.values, begin, byPath)
	end := first
	for end < len(a.values) && strings.HasPrefix(a.values[end].Path, begin) {
		end++
	}
	return append(values, a.values[first:end]...)
}

// areaOf returns a list that covers a path and all below it, if possible one with texts. It returns nil if there is none.
func (r *agentReader) areaOf(path string) (found *area) {
	for prefix := range record.Prefixes(path) {
		a := r.areas[prefix]
		if a == nil || record.HiddenBelow(prefix, path+"/") {
			continue
		}
		if a.texts {
			return a
		}
		found = a
	}
	return found
}

// keep adds a list to those of the rendering.
func (r *agentReader) keep(a *area) {
	slices.SortFunc(a.values, func(a, b template.Value) int { return byPath(a, b.Path) })
	r.areas[a.prefix] = a
	if len(a.values) <= firstAhead*pathsPerAsk {
		return
	}
	for prefix := range record.Prefixes(a.prefix) { // a list of a prefix above would read all this again, so that takes more reads
		if prefix != a.prefix {
			d := r.demands[prefix]
			d.tried = max(d.tried, firstAhead)
			r.demands[prefix] = d
		}
	}
}

// mayRead reports whether the agent is known to allow reads at and below a path. Only then does a list that lacks the path prove that it is
// absent: a list leaves out in silence what a read of the path itself would be denied.
func (r *agentReader) mayRead(path string) bool {
	if r.store.Client == nil { // inside the agent no read is denied
		return true
	}
	var unknown []string
	var ask []*apiv1.KnownRequest_Version
	for prefix := range record.Prefixes(path) {
		allowed, known := r.readable[prefix]
		if allowed { // a right covers all paths below its prefix
			return true
		}
		if known {
			continue
		}
		unknown = append(unknown, prefix)
		if prefix == "/" { // the agent answers only for paths, and only a right to "/" covers a name that no rule has
			prefix += rand.Text()
		}
		ask = append(ask, &apiv1.KnownRequest_Version{Path: prefix, Version: record.Version{}.String()})
	}
	answers, _ := r.store.Client.Known(r.ctx, ask) // without them, each read goes to the agent and reports the error
	for i, a := range answers[:min(len(answers), len(ask))] {
		r.readable[unknown[i]] = !a.GetWithdrawn() && !a.GetDeniedByPolicy()
	}
	return r.readable[path]
}

// demand counts the reads below a prefix that no list could answer.
type demand struct {
	asks   int
	first  string // the next segment of the first one
	forked bool   // another one had a different next segment, so no longer prefix covers them all
	tried  int    // asks at the last attempt to read ahead
}

// readAhead notes a read that no list can answer. It reports whether it has listed a prefix above the path because of that.
func (r *agentReader) readAhead(path string) bool {
	var due []string
	for prefix := range record.Prefixes(path) {
		if prefix == path {
			break
		}
		segment, _, _ := strings.Cut(record.Relative(prefix, path), "/")
		d := r.demands[prefix]
		if d.asks == 0 {
			d.first = segment
		}
		d.asks++
		d.forked = d.forked || segment != d.first
		r.demands[prefix] = d
		if d.forked && d.asks >= max(firstAhead, 4*d.tried) {
			due = append(due, prefix)
		}
	}
	for _, prefix := range slices.Backward(due) {
		d := r.demands[prefix]
		d.tried = d.asks
		r.demands[prefix] = d
		worth := d.asks*pathsPerAsk + r.listed*pathsPerListed
		if r.hasAtMost(prefix, worth) && r.listAhead(prefix, worth*bytesPerPath, 0) {
			return true
		}
	}
	return false
}

// hasAtMost reports whether a prefix may be listed, and is known to have no more than so many paths.
func (r *agentReader) hasAtMost(prefix string, paths int) bool {
	if a := r.areaOf(prefix); a != nil {
		return !a.texts // otherwise there is nothing to gain
	}
	// Inside the agent a read is cheap. A list of a prefix that is readable in part could move the client to another agent.
	if r.store.Client == nil || !r.mayRead(prefix) {
		return false
	}
	count, err := r.store.Client.KV.Count(r.ctx, connect.NewRequest(&apiv1.CountRequest{Prefix: prefix, Limit: uint32(paths + 1)}))
	return err == nil && count.Msg.GetCount() <= int64(paths)
}

// listWithSmallTexts is tried before a list of names, and reports whether it has listed the prefix. The agent reads the values for such
// a list anyway, and most templates go on to read what they have listed.
func (r *agentReader) listWithSmallTexts(prefix string) bool {
	return r.listAhead(prefix, 64*bytesPerName, bytesPerName)
}

// errTooMuch ends a list that is not worth its bytes.
var errTooMuch = errors.New("the values are too large to read them ahead")

// listAhead lists a prefix with its texts, and reports whether that has worked. It gives up if the texts have more than so many
// bytes, plus perPath for each path.
func (r *agentReader) listAhead(prefix string, bytes, perPath int) bool {
	a, err := r.fetchArea(prefix, true, func(v template.Value) error {
		bytes += perPath - len(v.Text)
		r.ahead += entryBytes + len(v.Text)
		if bytes < 0 || r.ahead > maxAhead {
			return errTooMuch
		}
		return nil
	})
	if err != nil { // if the error concerns the template, its own read meets it
		return false
	}
	r.keep(a)
	return true
}
