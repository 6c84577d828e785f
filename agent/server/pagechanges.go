package server

import (
	"context"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/changelog"
	"syncagent/agent/server/access"
)

const (
	pageChanges = 50
	// resultsEvery is how often the hosts are asked about the changes on the page, while somebody looks. Only the newest get a result.
	resultsEvery = 10 * time.Second
	// listPace is the share of its time that the page spends on listing changes at most: one part in so many.
	listPace = 20
	// resultsPatience is how long a page that loads waits for the results. They take a second if one host is still at work.
	resultsPatience = 3 * time.Second / 2
)

// pageChange is a row of `syncagent log`, without its message.
type pageChange struct{ ID, Time, Who, Changed, Result string }

// pageLog has the last changes for all viewers.
type pageLog struct {
	patience time.Duration // resultsPatience, except in tests

	mu      sync.Mutex
	rows    []*apiv1.LoggedChange
	listed  time.Time     // when rows were read
	took    time.Duration // to read them
	results map[string]*apiv1.ChangeResult
	asked   time.Time     // when the hosts were last asked
	newest  string        // the ID of the first row at that time
	asking  chan struct{} // is closed when the hosts have answered; nil: they are not being asked
}

// changes puts the last changes into words, newest first. Without names they name no path.
func (p *statusPage) changes(names bool) (list []pageChange) {
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	p.refreshLog()
	for _, c := range p.log.rows {
		c.Result = nil
		if c.GetCurrent() {
			c.Result = p.log.results[c.GetId()]
		}
		list = append(list, pageChange{
			ID: api.ChangeID(c.GetId()), Time: api.UTC(c.GetTime().AsTime()), Who: api.ChangeAuthor(c),
			Changed: api.ChangeParts(c, names), Result: api.ChangeResult(c),
		})
	}
	return list
}

// awaitResults asks for the results if that is due, and waits for them.
func (p *statusPage) awaitResults(ctx context.Context) {
	p.log.mu.Lock()
	p.refreshLog()
	asking := p.log.asking
	p.log.mu.Unlock()
	if asking == nil {
		return
	}
	select {
	case <-asking:
	case <-time.After(p.log.patience):
	case <-ctx.Done():
	}
}

// refreshLog calls listChanges as often as listPace allows. The caller has locked the log.
func (p *statusPage) refreshLog() {
	if began := time.Now(); began.Sub(p.log.listed) >= listPace*p.log.took || p.log.took < time.Millisecond {
		p.listChanges()
		p.log.listed, p.log.took = began, time.Since(began)
	}
}

// listChanges reads the rows, and starts to ask for their results if that is due. The caller has locked the log.
func (p *statusPage) listChanges() {
	s, l := p.service, &p.log
	snap, err := s.Store.Snapshot()
	if err != nil {
		return // the agent stops
	}
	defer snap.Close()
	agent := access.AsAgent("status page")
	log := s.changelog(snap, agent)
	listing, err := log.List(p.stop, changelog.Query{Prefix: "/", Limit: pageChanges, InMemory: true})
	if err != nil {
		return // there is an alarm
	}
	var rows []*apiv1.LoggedChange
	for _, c := range listing.Changes {
		rows = append(rows, log.Message(c))
	}
	l.rows = rows
	if len(rows) == 0 || l.asking != nil || (l.newest == rows[0].GetId() && time.Since(l.asked) < resultsEvery) {
		return
	}
	l.asking, l.asked, l.newest = make(chan struct{}), time.Now(), rows[0].GetId()
	go func() {
		results := changelog.Results(access.WithCaller(p.stop, agent), s.Querier, s.Store.Policy(), listing.Changes[:min(len(rows), defaultChanges)])
		l.mu.Lock()
		defer l.mu.Unlock()
		close(l.asking)
		l.asking, l.results = nil, map[string]*apiv1.ChangeResult{}
		for i, r := range results {
			l.results[rows[i].GetId()] = r
		}
	}()
}
