package apply

import (
	"slices"

	"syncagent/internal/record"
)

// Parcel is a record.Parcel whose block was parsed and whose signatures were checked, if it is new.
type Parcel struct {
	From     record.PublicKey // who delivered it
	Block    *record.Block    // nil: entries alone
	Held     bool             // the block was already committed when it came
	Verified bool             // its signatures are valid
	Entries  []*record.Received
	ByID     map[record.ID]*record.Received // the same, for a block's slots
	Bytes    int
}

// Unsure reports whether the signatures still have to be checked.
func (p *Parcel) Unsure() bool { return p.Block != nil && !p.Held && !p.Verified }

// Ingest is a caller that waits for its parcels to be taken. Done is nil for blocks that were parked.
type Ingest struct {
	From    record.PublicKey
	Parcels []*Parcel
	next    int
	lacks   []record.Digest // unknown blocks that the parcels link to
	result  record.Ingested
	Done    chan Ingested
}

// Ingested is the answer to an ingest.
type Ingested struct {
	record.Ingested
	Err error
}

// Answers is a caller that waits for a peer's answers to be taken. They are in the order of the wants.
type Answers struct {
	From    record.PublicKey
	Wants   []record.Want
	Answers []record.Answer
	next    int
	result  error
	Done    chan error
}

// queue holds the requests that the apply loop has not finished.
type queue struct {
	ingests [][]*Ingest // of each peer, in order: blocks follow those before them
	answers []*Answers
	tasks   []*Task
	writes  []*Write
	between []*between
}

// pending reports whether a request is waiting.
func (q *queue) pending() bool {
	return len(q.ingests)+len(q.answers)+len(q.tasks)+len(q.writes)+len(q.between) > 0
}

// Request is something for the loop to do: a write, an ingest, answers, or a task.
type Request interface{ enqueue(*queue) }

func (r *Ingest) enqueue(q *queue) {
	i := slices.IndexFunc(q.ingests, func(of []*Ingest) bool { return of[0].From == r.From })
	if i < 0 {
		q.ingests = append(q.ingests, nil)
		i = len(q.ingests) - 1
	}
	q.ingests[i] = append(q.ingests[i], r)
}

func (r *Answers) enqueue(q *queue) { q.answers = append(q.answers, r) }
func (r *Task) enqueue(q *queue)    { q.tasks = append(q.tasks, r) }
func (r *Write) enqueue(q *queue)   { q.writes = append(q.writes, r) }

// wakeUp asks for nothing: the loop looks whether something is due.
type wakeUp struct{}

func (wakeUp) enqueue(*queue) {}

// fail answers all requests with an error.
func (q *queue) fail(err error) {
	for _, r := range slices.Concat(q.ingests...) {
		r.finish(err)
	}
	for _, r := range q.answers {
		r.Done <- err
	}
	for _, r := range q.tasks {
		r.Done <- err
	}
	for _, r := range q.writes {
		r.answer(Written{Err: err})
	}
	for _, r := range q.between {
		r.done <- err
	}
	*q = queue{}
}

func (r *Ingest) finish(err error) {
	if r.Done != nil {
		r.Done <- Ingested{r.result, err}
	}
}
