package services

import (
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/lease"
	"syncagent/internal/record"
	"syncagent/sync/spec"
	"syncagent/sync/template"
)

// An agent that restarts cannot render the text without the values. That is no reason to remove the file.
func TestTemplateDoesNotEndWithoutTheAgent(t *testing.T) {
	dir := newHost(t, "").dir
	d := new(newDefinition("@web", "out", &spec.Template{Source: "/template", FromStore: true, Destination: dir + "/out"}))
	memory, v := template.MemoryFile(string(stateOf(d.To)), d.To), record.Version{HLC: 1 << 32, Write: record.ID{1}}
	leases := lease.NewBook(lease.Options{Name: memory, Log: slog.Default()})
	leases.Note(lease.Lease{Path: "/backend", Version: v, Expires: time.Now().Add(time.Hour)})
	leases.Save()
	must(t, os.WriteFile(memory, fmt.Appendf(nil, `{"/backend":%q}`, v), 0o600))
	must(t, stateOf(d.To).Save(false))

	h := &host{env: envAt(t, dir+"/away.sock")}
	if err := h.retireTemplate(t.Context(), d); api.CodeOf(err) != api.CodeUnreachable {
		t.Errorf("got %v, want an error that undoes the change", err)
	}
}
