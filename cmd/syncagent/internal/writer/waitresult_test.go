package writer

import (
	"strings"
	"testing"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

func TestResultClaimsOnlyWhatWasSeen(t *testing.T) {
	// A part has a letter for each host: it has the files and a command, has only the files, is behind, or has no mirror.
	answer := func(part string) *apiv1.WaitResponse {
		r := &apiv1.WaitResponse{}
		for i, is := range part {
			name := string(rune('a' + i))
			r.Hosts = append(r.Hosts, &apiv1.HostProgress{Name: name, PeerId: name, Unmirrored: is == '-', Activity: &apiv1.MirrorActivity{Reloads: is == 'r'}})
			if strings.ContainsRune("rf", is) {
				r.Stored = append(r.Stored, name)
			}
		}
		return r
	}
	for _, c := range []struct {
		parts   string
		named   []string
		written bool
		want    string
	}{
		{"rrr-", nil, true, "3 hosts have applied the change"},
		{"rrr", []string{"b"}, true, "1 host has applied the change"},
		{"ff", nil, true, "2 hosts have applied the change"},
		{"rrb r-r", nil, true, "2 hosts have applied the change"},
		{"rr", nil, false, "nothing has changed, and 2 hosts have the values"},
		{"--", nil, true, ""},
	} {
		var res result
		for part := range strings.FieldsSeq(c.parts) {
			res.add(answer(part), c.named, c.written)
		}
		if got := res.text(triggered); got != c.want {
			t.Errorf("%s: %q, want %q", c.parts, got, c.want)
		}
	}
}

// failWith returns all that a failed wait prints into a pipe.
func failWith(t *testing.T, hosts ...*apiv1.HostProgress) string {
	var stderr strings.Builder
	w := &Writer{env: &cli.Env{Stderr: &stderr}, wait: &apiv1.WaitRequest{Stage: triggered}}
	e := api.ErrorOf(w.waitFailure(t.Context(), &apiv1.WaitResponse{Hosts: hosts}, nil, ""))
	return stderr.String() + "error: " + e.Message + "\nhint: " + e.Hint
}

func TestWaitThatTimesOutNamesTheFlagAndTheReason(t *testing.T) {
	slow := &apiv1.HostProgress{Name: "web1", Stage: mirrored, Waiting: "web2 holds the lock"}
	off := &apiv1.HostProgress{Name: "web3", Error: "not connected"}
	for _, got := range []string{failWith(t, slow), failWith(t, slow, off)} {
		if !strings.Contains(got, "; web1: web2 holds the lock\nhint: ") || !strings.Contains(got, "--timeout") {
			t.Error(got)
		}
	}
}
