package mirrorset

import (
	"context"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/pause"
)

// commandWait is how long a process may take for a command.
const commandWait = 15 * time.Second

// pendingCommand is a command on its way to a process.
type pendingCommand struct {
	command *apiv1.MirrorCommand
	sent    bool
	done    chan *apiv1.MirrorResult
}

// commandSlot carries one command at a time to the process of a service. It is safe for concurrent use.
type commandSlot struct {
	wake chan<- struct{} // ends the wait of its report

	mu      sync.Mutex
	pending *pendingCommand // nil: nobody wants anything
	count   uint64
}

// next returns the command that the process has not got yet; nil if there is none.
func (s *commandSlot) next() *apiv1.MirrorCommand {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil || s.pending.sent {
		return nil
	}
	s.pending.sent = true
	return s.pending.command
}

// finish passes on the result in a report, if it has one and somebody still waits for that.
func (s *commandSlot) finish(result *apiv1.MirrorResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending != nil && s.pending.command.GetId() == result.GetId() {
		s.pending.done <- result
		s.pending = nil
	}
}

// do passes a command on with the answer to the mirror's report, and waits for the result in its next one.
func (s *commandSlot) do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error) {
	o := &pendingCommand{command: c, done: make(chan *apiv1.MirrorResult, 1)}
	s.mu.Lock()
	busy := s.pending != nil
	if !busy {
		s.count++
		c.Id, s.pending = s.count, o
	}
	s.mu.Unlock()
	if busy {
		return nil, &api.Error{Code: api.CodeBusy, Message: "the mirror has another command to finish", Hint: "try again"}
	}
	pause.Wake(s.wake)
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.pending == o { // nobody waits for it any more
			s.pending = nil
		}
	}()
	select {
	case result := <-o.done:
		if e := result.GetError(); e != nil {
			return nil, &api.Error{Code: api.Code(e.GetCode()), Message: e.GetMessage(), Hint: e.GetHint()}
		}
		return result, nil
	case <-time.After(commandWait):
		return nil, &api.Error{Code: api.CodeTimeout, Message: "the mirror has not answered in time", Hint: "its log shows what it is doing"}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
