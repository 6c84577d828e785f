package fleet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
)

const (
	nextHolder     = 100 * time.Millisecond // without an answer, then one more host is asked
	nextHolderEach = 200 * time.Microsecond // more for each version in the question
	leastPoll      = 20 * time.Millisecond
)

// survey finds, for each of any number of copies, one holder that has it and stays. It asks about one batch at a time, so its memory does
// not grow with the store. Mostly the first host has everything, and a million values take 123 questions.
//
// A few unconfirmed copies move on to the next batch, so they do not use up the time of the rest. For many, or at the end, hosts are asked
// again until the patience ends. After that, each batch gets one question to each host that still answers.
//
// One goroutine calls add and flush, which block while hosts are asked.
type survey struct {
	asker    Responder
	patience time.Time
	// result gets each batch. The slices are valid during the call only.
	result func(confirmed, open []crdtstore.Copy) error

	batch []crdtstore.Copy
	waits bool // for this batch

	mu        sync.Mutex // for the goroutines of one batch
	confirmed []bool     // of batch
	open      int        // of batch
	standing  map[record.PublicKey]standing
	best      record.PublicKey // the host that confirmed something last
}

// standing is what a survey knows of a host.
type standing int

const (
	unasked standing = iota
	answered
	silent  // its last question had no answer
	leaving // it is not asked again
)

func (o Responder) newSurvey(patience time.Duration, result func(confirmed, open []crdtstore.Copy) error) *survey {
	return &survey{asker: o, patience: time.Now().Add(patience), result: result, standing: map[record.PublicKey]standing{}}
}

// add takes a copy. Once ctx has ended, copies are reported as open without a question.
func (s *survey) add(ctx context.Context, c crdtstore.Copy) error {
	s.batch = append(s.batch, c)
	if len(s.batch) < progress.MaxHolds {
		return nil
	}
	if err := s.settle(ctx, false); err != nil || len(s.batch) < progress.MaxHolds/2 {
		return err
	}
	return s.flush(ctx)
}

// flush asks about the copies that have no result yet, and gives each one.
func (s *survey) flush(ctx context.Context) error { return s.settle(ctx, true) }

// settle asks about the batch. Unless that is final, it asks each host once, and leaves in the batch what a host may still confirm.
func (s *survey) settle(ctx context.Context, final bool) error {
	if len(s.batch) == 0 {
		return nil
	}
	final = final || !time.Now().Before(s.patience)
	s.confirmed, s.open, s.waits = make([]bool, len(s.batch)), len(s.batch), final
	s.askAll(ctx)
	var confirmed, open, later []crdtstore.Copy
	for i, c := range s.batch {
		switch {
		case s.confirmed[i]:
			confirmed = append(confirmed, c)
		case final || len(c.Holders) == 0:
			open = append(open, c)
		default:
			later = append(later, c)
		}
	}
	s.batch = append(s.batch[:0], later...)
	return s.result(confirmed, open)
}

// patient reports whether hosts are asked again.
func (s *survey) patient() bool { return s.waits && time.Now().Before(s.patience) }

// allAnswered reports whether each of the hosts has answered its last question.
func (s *survey) allAnswered(hosts []record.PublicKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(hosts, func(k record.PublicKey) bool { return s.standing[k] != answered })
}

// anyAnswered reports whether one of the hosts has answered its last question.
func (s *survey) anyAnswered(hosts []record.PublicKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(hosts, func(k record.PublicKey) bool { return s.standing[k] == answered })
}

// askAll asks one holder, and one more whenever the last has answered or is slow, until the batch is confirmed.
func (s *survey) askAll(ctx context.Context) {
	ctx, done := context.WithCancel(ctx)
	defer done()
	var asking sync.WaitGroup
	defer asking.Wait()
	groups := groupByHolders(s.batch)
	for _, host := range s.inOrder(groups) {
		if ctx.Err() != nil {
			return
		}
		var which []int
		for _, g := range groups {
			if slices.Contains(g.holders, host) {
				which = append(which, g.copies...)
			}
		}
		which = s.stillOpen(which)
		if len(which) == 0 {
			continue
		}
		slices.Sort(which) // the order of the rows, which is the fastest to look up
		asked := pause.NewSignal()
		asking.Go(func() { s.follow(ctx, host, which, asked, done) })
		asked.WaitOr(ctx, time.After(nextHolder+time.Duration(len(which))*nextHolderEach))
	}
}

// group is the copies of a batch that have the same holders.
type group struct {
	holders []record.PublicKey
	copies  []int
}

func groupByHolders(batch []crdtstore.Copy) map[*record.PublicKey]*group {
	groups := map[*record.PublicKey]*group{}
	for i, c := range batch {
		if len(c.Holders) == 0 {
			continue
		}
		list := &c.Holders[0] // such copies share their slice
		if groups[list] == nil {
			groups[list] = &group{holders: c.Holders}
		}
		groups[list].copies = append(groups[list].copies, i)
	}
	return groups
}

// inOrder returns the holders that are worth a question, the most promising first.
func (s *survey) inOrder(groups map[*record.PublicKey]*group) (hosts []record.PublicKey) {
	rights, patient := s.asker.Store.Policy(), s.patient()
	left := map[record.PublicKey]bool{}
	for _, g := range groups {
		for _, k := range g.holders {
			left[k] = true
		}
	}
	for _, k := range slices.Concat([]record.PublicKey{s.best, s.asker.Self}, s.asker.connectedMembers(), rights.Members()) {
		gone := s.standing[k] == leaving || rights.Stopped(k)
		if left[k] && !gone && (patient || s.standing[k] != silent) {
			hosts = append(hosts, k)
		}
		delete(left, k)
	}
	return hosts
}

// follow asks one host about some copies of the batch until none of them is open, the host leaves, or the patience or ctx ends.
// It notifies asked after each question, and calls done when the whole batch is confirmed.
func (s *survey) follow(ctx context.Context, host record.PublicKey, which []int, asked pause.Signal, done func()) {
	dialled := false
	for began := time.Now(); len(which) > 0; which = s.stillOpen(which) {
		copies := make([]crdtstore.Copy, len(which))
		for i, at := range which {
			copies[i] = s.batch[at]
		}
		sent := time.Now()
		answer, err := s.asker.askHolds(ctx, host, wantsOf(copies))
		if err != nil && ctx.Err() != nil {
			return
		}
		now, open := s.note(host, which, answer, err)
		if open == 0 {
			done()
		}
		asked.Notify()
		if now == leaving || len(s.stillOpen(which)) == 0 || !s.patient() {
			return
		}
		if errors.Is(err, p2p.ErrNotConnected) && !dialled {
			dialled = true
			defer s.asker.Holders.Dial(host)()
		}
		rest := max(leastPoll, progress.NextLook(time.Since(began), len(which)), time.Since(sent))
		if !pause.For(ctx, min(rest, time.Until(s.patience))) {
			return
		}
	}
}

// note takes the answer of a host, and returns its standing and the number of open copies.
func (s *survey) note(host record.PublicKey, which []int, answer progress.HoldsAnswer, err error) (now standing, open int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		now = silent
	case !answer.Stays:
		now = leaving
	default:
		now = answered
		for i, at := range which {
			if answer.Held[i] && !s.confirmed[at] {
				s.confirmed[at], s.best = true, host
				s.open--
			}
		}
	}
	s.standing[host] = now
	return now, s.open
}

// stillOpen returns those of the copies that no host has confirmed.
func (s *survey) stillOpen(which []int) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(which), func(at int) bool { return s.confirmed[at] })
}

// examples is how many paths, and how many hosts, are named of values without a confirmation.
const examples = 5

// withExamples adds names to a short list of different ones. It skips empty names.
func withExamples(list []string, more ...string) []string {
	for _, one := range more {
		if len(list) < examples && one != "" && !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}

// withHosts is withExamples for the names of hosts.
func withHosts(list []string, hosts []record.PublicKey, rights *acl.Policy) []string {
	for _, k := range hosts[:min(len(hosts), examples)] {
		list = withExamples(list, rights.Alias(k))
	}
	return list
}
