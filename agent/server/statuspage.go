package server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	runtimemetrics "runtime/metrics"
	"strings"
	"sync"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/fleet"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

const (
	pageInterval = time.Second // between two looks at what changed
	// pageStreams is how many viewers get a stream. The others get one update, and ask again. A browser opens six connections to a host
	// at most, so more streams would keep its next tab from loading.
	pageStreams = 4

	// How long a host without a recent answer is waited for, before it is shown as unknown. A page that loads has the time that
	// `syncagent hosts` needs to find a host away.
	loadPatience   = fleet.DefaultTimeout + time.Second/2
	updatePatience = time.Second / 2
)

// PageOptions are what the status page needs besides the status.
type PageOptions struct {
	Socket  string        // path of the API's socket, to be shown
	DataDir string        // whose size is shown
	Token   func() string // shows names of paths to callers that send it; empty: nothing does
}

// statusPage serves "/" and "/events".
type statusPage struct {
	PageOptions
	service *service
	stop    context.Context //nolint:containedctx // ends all streams when the agent stops; it is no request's context
	streams limit
	hosts   *fleet.Board
	counted recent[counted]
	log     pageLog
}

func newStatusPage(stop context.Context, s *service, o PageOptions) *statusPage {
	p := &statusPage{PageOptions: o, service: s, stop: stop, hosts: s.NewBoard(), log: pageLog{patience: resultsPatience}}
	p.streams.set(pageStreams)
	return p
}

// recent keeps what takes long to find out.
type recent[T any] struct {
	mu   sync.Mutex
	last T
	at   time.Time
}

// get returns what find did at most some time ago.
func (r *recent[T]) get(age time.Duration, find func() T) T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.at) > age {
		r.last, r.at = find(), time.Now()
	}
	return r.last
}

// handler answers with the page. Callers that may control the agent, or have the token, see names of paths there. Nobody sees what
// can quote a value, such as the output of a command: people share this screen.
func (p *statusPage) handler() http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil && !localHost(r.Host) { // by TLS the client knows whom it asks
			http.Error(w, "open this page by an address or as localhost", http.StatusMisdirectedRequest)
			return
		}
		c := access.CallerOf(r.Context())
		full := c.Control
		if r.Header.Get("Authorization") != "" && !full {
			full = p.knows(r)
			if !full {
				requireToken(w, "this is not the token of api.token_file")
				return
			}
		}
		lacksNames := !full && r.URL.Query().Has("names")
		if lacksNames && p.Token() != "" {
			requireToken(w, "the password is the token of api.token_file")
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", pagePolicy())
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		if r.URL.Path == "/events" {
			p.events(w, r, full, func() bool { return !full || c.Control || p.knows(r) })
			return
		}
		p.hosts.Hosts(p.stop, 0) // starts the questions, so that the two waits do not add up
		p.awaitResults(r.Context())
		v := p.data(full, loadPatience)
		v.NamesRefused = lacksNames
		html, err := v.render("page")
		if err != nil {
			http.Error(w, "the page cannot be shown", http.StatusInternalServerError)
			return
		}
		h.Set("Content-Type", "text/html; charset=utf-8")
		_, _ = w.Write(html) // the caller may have left
	}
}

// requireToken has a browser ask for the token, as the password of any user.
func requireToken(w http.ResponseWriter, why string) {
	w.Header()["WWW-Authenticate"] = []string{"Bearer", `Basic realm="syncagent", charset="UTF-8"`}
	http.Error(w, why, http.StatusUnauthorized)
}

// knows reports whether a request has the token: as a bearer, or as the password of any user.
func (p *statusPage) knows(r *http.Request) bool {
	token := p.Token()
	given, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok {
		_, given, ok = r.BasicAuth()
	}
	return ok && token != "" && subtle.ConstantTimeCompare([]byte(token), []byte(given)) == 1
}

// localHost refuses names in the Host header: a page of somebody else could make its own name point here, and read
// what is shown (DNS rebinding).
func localHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || host == "localhost" || host == "agent" // the last is what curl examples name
}

// events streams the sections that changed, as server-sent events. It ends when allowed is false, as after a change of the token. A
// caller whose rights change loses its connection anyway.
func (p *statusPage) events(w http.ResponseWriter, r *http.Request, names bool, allowed func() bool) {
	streams := p.streams.enter()
	if streams {
		defer p.streams.leave()
	}
	line := &eventLine{w: w, events: true}
	var clock sync.WaitGroup
	defer clock.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	clock.Go(func() { sendTime(ctx, line) })
	ticker := time.NewTicker(pageInterval)
	defer ticker.Stop()
	sent := map[string][]byte{}
	for {
		changed, err := p.changed(sent, names)
		if err != nil || !allowed() {
			return
		}
		if len(changed) > 0 {
			data, _ := json.Marshal(changed) // strings always encode
			if line.write(fmt.Appendf(nil, "data: %s\n\n", data)) != nil {
				return
			}
		}
		if !streams {
			_ = line.write(timeEvent("end")) // the viewer may have left
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-p.stop.Done():
			return
		case <-ticker.C:
		}
	}
}

// sendTime shows the page that its agent lives, also while that waits for hosts on slow lines.
func sendTime(ctx context.Context, line *eventLine) {
	for pause.For(ctx, pageInterval) {
		if line.write(timeEvent("now")) != nil {
			return
		}
	}
}

// timeEvent returns an event that has the agent's time.
func timeEvent(name string) []byte {
	return fmt.Appendf(nil, "event: %s\ndata:%d\n\n", name, time.Now().Unix())
}

// changed renders what differs from what was sent, and notes it there.
func (p *statusPage) changed(sent map[string][]byte, names bool) (map[string]string, error) {
	v, out := p.data(names, updatePatience), map[string]string{}
	for _, name := range pageSections {
		html, err := v.render(name)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(html, sent[name]) {
			sent[name], out[name] = html, string(html)
		}
	}
	return out, nil
}

// data returns the content of the page for a viewer, who may see names of paths or not.
func (p *statusPage) data(names bool, patience time.Duration) *pageData {
	hosts := p.hosts.Hosts(p.stop, patience)
	status := p.service.status()
	if names {
		status = api.WithoutQuotes(status)
	} else {
		status, hosts = publicStatus(status), publicHosts(hosts)
	}
	v, counted := newPageData(status, hosts), p.counted.get(countEvery, p.count)
	v.Names, v.Token, v.Socket = names, p.Token() != "", p.Socket
	v.Now, v.Started, v.Memory = time.Now(), api.UTC(p.service.started), api.ByteCount(memoryInUse())
	v.Changes, v.Used = p.changes(names), api.ByteCount(cmp.Or(counted.bytes, status.GetDiskUsed()))
	if names {
		v.Prefixes = counted.prefixes
	}
	return v
}

// memoryInUse is what the process holds, as the runtime counts it.
func memoryInUse() uint64 {
	samples := []runtimemetrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	runtimemetrics.Read(samples)
	return (samples[0].Value.Uint64() - samples[1].Value.Uint64()) >> 20 << 20 // whole MiB: it need not flicker
}

const (
	countEvery  = 30 * time.Second // counting goes over all entries
	maxPrefixes = 100
)

// counted is what goes over everything to be known.
type counted struct {
	prefixes []pagePrefix // first segments
	bytes    uint64       // of data_dir on its disk
}

// count counts as much as can be read: an agent that stops cannot, and there is an alarm for all else.
func (p *statusPage) count() counted {
	c := counted{bytes: p.service.dirSize.Bytes(p.DataDir)}
	snap, err := p.service.Store.Snapshot()
	if err != nil {
		return c
	}
	defer snap.Close()
	rest := int64(0)
	rows := map[string]int{} // by prefix: /a-b sorts between /a and /a/x
	_ = snap.List("/", false, func(i crdtstore.Item) error {
		first, _, _ := strings.Cut(i.Path[1:], "/")
		first = "/" + first
		row, known := rows[first]
		switch {
		case record.Reserved(i.Path):
		case known:
			c.prefixes[row].Count++
		case len(rows) == maxPrefixes:
			rest++
		default:
			rows[first] = len(c.prefixes)
			c.prefixes = append(c.prefixes, pagePrefix{Prefix: first, Count: 1})
		}
		return nil
	})
	if rest > 0 {
		c.prefixes = append(c.prefixes, pagePrefix{Prefix: "others", Count: rest})
	}
	return c
}
