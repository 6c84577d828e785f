package mirrors

import (
	"context"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/pause"
	"syncagent/sync/mirror"
)

// commandWait is how long a process may take for a command.
const commandWait = 15 * time.Second

// pendingCommand is a command on its way to a process.
type pendingCommand struct {
	command *apiv1.MirrorCommand
	sent    bool
	done    chan *apiv1.MirrorResult
}

// runningService is a service that runs and takes commands.
type runningService struct {
	of *services
	*service
}

func (r runningService) waiting() []mirror.Planned {
	r.of.mu.Lock()
	defer r.of.mu.Unlock()
	return slices.Concat(r.state.waiting, r.state.refused)
}

// do passes a command on with the answer to the mirror's report, and waits for the result in its next one.
func (r runningService) do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error) {
	o := &pendingCommand{command: c, done: make(chan *apiv1.MirrorResult, 1)}
	r.of.mu.Lock()
	busy := r.command != nil
	if !busy {
		r.commanded++
		c.Id, r.command = r.commanded, o
	}
	r.of.mu.Unlock()
	if busy {
		return nil, &api.Error{Code: api.CodeBusy, Message: "the mirror has another command to finish", Hint: "try again"}
	}
	pause.Wake(r.wake)
	defer func() {
		r.of.mu.Lock()
		defer r.of.mu.Unlock()
		if r.command == o { // nobody waits for it any more
			r.command = nil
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
