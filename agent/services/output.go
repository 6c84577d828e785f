//go:build linux && !client

package services

import (
	"errors"
	"os"
	"path/filepath"
	"sync"

	"syncagent/agent/services/unit"
	"syncagent/sync/mirror"
)

// The command of the follower prints the output of any service that fails its trial, so other hosts must not get what it prints. They
// get only the output of a service with share_output, and only if they may read what that service reads.

// sharedOutput is what other hosts may see of a refusal, besides its brief. It goes from the command to the follower in outputFile.
type sharedOutput struct {
	Refusal string `json:"refusal"`          // the report.Refusal that it belongs to
	Text    string `json:"text,omitempty"`   // empty: nothing is shared
	Scope   string `json:"prefix,omitempty"` // of all values that Text may quote
}

// sharedOf returns what other hosts may see of an error.
func sharedOf(err error) sharedOutput {
	shared := sharedOutput{Refusal: brief(err)}
	failed, _ := errors.AsType[culpritError](err)
	if failed.culprit == nil || !failed.culprit.AsMirror().ShareOutput {
		return shared
	}
	shared.Text, shared.Scope = failed.output, failed.culprit.From
	if failed.culprit.Kind == unit.Render { // its template may lie outside its prefix
		shared.Scope = "/"
	}
	return shared
}

// lastOutput keeps the last sharedOutput in the memory of the follower. It is safe for concurrent use.
type lastOutput struct {
	mu   sync.Mutex
	last sharedOutput
}

// amend adds the output that belongs to a refusal to a status. It removes outputFile, because output may quote a value that is erased later.
func (o *lastOutput) amend(s *mirror.Status, refusal string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	next, _ := readState[sharedOutput](outputFile) // after an error nothing is shared
	if next.Refusal != "" {
		o.last = next
		_ = os.Remove(filepath.Join(StateDir, outputFile)) // the next call tries again
	}
	if o.last.Refusal == refusal {
		s.SharedOutput, s.SharedScope = o.last.Text, o.last.Scope
	}
}
