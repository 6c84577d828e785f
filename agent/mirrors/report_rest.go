package mirrors

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// A report wakes two processes, and costs more than all else that an idle service does. So a service whose state is settled rests. It
// keeps one request open (api.RestPath), and writes a byte to it at each pause.IdleBeat, when it wakes for its routine checks anyway.
//
// The rest ends when the agent wants a report, or when the state differs from the reported one. The service compares the two whenever the
// mirror or its template has done something, and before each sign. So a part that announces no change is late by one beat at most.

// idleState returns the bytes by which a state is compared during a rest, given its report. It returns nil if the mirror is at work, waits
// or has a problem: these states change without an event, or the gates need them every second.
func (one *Mirror) idleState(now *state.Full, report *apiv1.ReportMirrorRequest) []byte {
	isWell := now.Word() == mirror.StateOK || now.Word() == state.Paused
	hasChange := len(now.Waiting)+len(now.Aside)+len(now.Refused)+len(now.Unrendered)+len(now.Unsettled) > 0
	usesLock := now.Status.GetLockWait() != "" || (one.ownLock != nil && one.ownLock.Grant() != "")
	lags := one.Lags() || (one.template != nil && one.template.Lags())
	if !isWell || hasChange || usesLock || lags || now.Status.GetProbing() {
		return nil
	}
	for _, t := range now.Triggers {
		if t.GetPending() {
			return nil
		}
	}
	last := report.GetState().GetLast()
	age := last.GetAgeMs()
	last.AgeMs = 0 // the agent has turned it into a time
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(report)
	last.AgeMs = age
	if err != nil { // a text is not valid UTF-8
		return nil
	}
	return encoded
}

// hasNews reports whether the state is not the idle one of the last report.
func (r *reporter) hasNews() bool {
	at := r.one.Snapshot()
	now := state.Full{Mirror: r.one.stateAt(at), Changes: r.one.changesAt(at)}
	return !bytes.Equal(r.idle, r.one.idleState(&now, r.one.report(now, false)))
}

// mayRest reports whether the last report was idle, and has left nothing to answer. An agent of 0.10.0 knows no rest.
func (r *reporter) mayRest() bool {
	agentCan := r.received.GetRevision() >= state.ReportRevision && r.agent.HTTP() != nil
	return agentCan && r.idle != nil && len(r.answers) == 0 && r.result == nil
}

// rest returns when the next report is due.
func (r *reporter) rest(ctx context.Context, events state.MirrorEvents) {
	ended := r.one.resting.begin()
	if ended == nil {
		return
	}
	defer r.one.resting.finish()
	if r.hasNews() { // only now, since ReportNow does nothing before the rest has begun
		return
	}
	signs, over := r.openRest(ctx)
	defer func() {
		_ = signs.Close() // it never fails
		<-over            // until then, the rest could take a wake-up that is meant for the report
	}()
	var rendered <-chan struct{}
	if r.one.template != nil {
		rendered = r.one.template.Rendered()
	}
	var due <-chan time.Time // news waits as long as behind a held report, so that a short pass is reported by its result alone
	beat := pause.Beat(pause.IdleBeat)
	for {
		select {
		case <-over:
			return
		case <-ended:
			return
		case <-events.Lock:
			return
		case <-due:
			if r.hasNews() {
				return
			}
			due = nil
			continue
		case <-beat:
			if r.hasNews() {
				return
			}
			beat = pause.Beat(pause.IdleBeat)
			_, _ = signs.Write([]byte{0}) // after an error, over is closed
			continue
		case <-events.Change:
		case <-r.one.Posted():
		case <-rendered:
		}
		if due == nil && r.hasNews() {
			due = pause.Beat(state.ReportHeld)
		}
	}
}

// openRest starts the request of a rest. Over is closed when the agent has ended or refused it, or is gone. The end of ctx breaks the
// connection, by which the agent knows that the service has ended.
func (r *reporter) openRest(ctx context.Context) (signs io.WriteCloser, over <-chan struct{}) {
	body, signs := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer body.Close()                                          //nolint:errcheck // it never fails
		defer context.AfterFunc(ctx, func() { _ = body.Close() })() // net/http waits for its read of the body
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://agent"+api.RestPath+"/"+r.id, body)
		if err != nil {
			return
		}
		request.Close = true // else net/http would hold a refusal back until the end of the body
		answer, err := r.agent.HTTP().Do(request)
		if err != nil {
			return // the next report meets the error, too
		}
		_, _ = io.Copy(io.Discard, answer.Body) // only its end counts
		_ = answer.Body.Close()
	}()
	return signs, done
}

// resting lets other goroutines wait while the reporter rests, and end that. The zero value does not rest. It is safe for concurrent use.
type resting struct {
	mu     sync.Mutex
	ended  chan struct{} // is closed at the end of the present rest; nil: there is none
	closed bool          // the mirror has stopped, and has last things to report
}

// begin returns the channel of a new rest; nil if there may be none.
func (r *resting) begin() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.ended = make(chan struct{})
	}
	return r.ended
}

// finish ends the present rest, if there is one.
func (r *resting) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended != nil {
		close(r.ended)
		r.ended = nil
	}
}

// end is finish, and allows no further rest.
func (r *resting) end() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.finish()
}

// ReportNow ends the rest of an idle service. Call it when Setup.Amend may have news.
func (one *Mirror) ReportNow() { one.resting.finish() }

// Rests returns a channel that is closed when the service stops being idle; nil if it is not idle. Until then, the agent does not
// restart, and the host keeps its name. So a question that is asked after this call need not be repeated before.
func (one *Mirror) Rests() <-chan struct{} {
	one.resting.mu.Lock()
	defer one.resting.mu.Unlock()
	return one.resting.ended
}
