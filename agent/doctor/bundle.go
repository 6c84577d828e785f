package doctor

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/agent/config"
)

// Bundle writes what support needs as a .tar.gz: settings, findings, status, metrics and goroutines. It holds no values, keys or
// policies, and no commands: their arguments could be secrets. A part that cannot be made holds the error, because bundles are made when
// something is broken. Build describes the program that is called version.
func Bundle(ctx context.Context, to io.Writer, c config.Config, client *client.Client, version string, build any) error {
	asked := *client
	asked.Agent = forSupport{client.Agent}
	z := gzip.NewWriter(to)
	t := tar.NewWriter(z)
	for _, part := range []struct {
		name  string
		write func(io.Writer) error
	}{
		{"version.json", func(w io.Writer) error { return writeJSON(w, build) }},
		{"settings.txt", func(w io.Writer) error { return writeSettings(w, c.File) }},
		{"doctor.jsonl", func(w io.Writer) (err error) {
			for _, f := range Diagnose(ctx, c, &asked, version) {
				err = errors.Join(err, writeJSON(w, f))
			}
			return err
		}},
		{"status.json", func(w io.Writer) error {
			s, err := asked.Agent.Status(ctx, connect.NewRequest(&apiv1.StatusRequest{}))
			if err != nil {
				return api.ErrorOf(err)
			}
			return writeJSON(w, api.MessageJSON{Message: s.Msg})
		}},
		{"metrics.txt", func(w io.Writer) error { return asked.Fetch(ctx, "/metrics", w) }},
		{"goroutines.txt", func(w io.Writer) error { return asked.Fetch(ctx, "/debug/pprof/goroutine?debug=1", w) }},
	} {
		var content bytes.Buffer
		if err := part.write(&content); err != nil {
			fmt.Fprintf(&content, "error: %v\n", err)
		}
		err := ctx.Err()
		if err == nil {
			err = t.WriteHeader(&tar.Header{Name: "syncagent-bundle/" + part.name, Mode: 0o600, Size: int64(content.Len()), ModTime: time.Now()})
		}
		if err == nil {
			_, err = content.WriteTo(t)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), z.Close())
}

// forSupport is the API for a bundle: its status quotes no values and no commands.
type forSupport struct{ apiv1connect.AgentClient }

// Status implements apiv1connect.AgentClient.
func (a forSupport) Status(ctx context.Context, r *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	s, err := a.AgentClient.Status(ctx, r)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(api.WithoutQuotes(s.Msg)), nil
}

func writeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// writeSettings writes the settings in force and what set them, without commands.
func writeSettings(w io.Writer, file string) error {
	settings, err := config.Settings(file)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SETTING\tVALUE\tSET BY")
	for _, s := range settings {
		word := s.Key[strings.LastIndexByte(s.Key, '.')+1:]
		if slices.Contains([]string{"check", "on_change", "probe", "command"}, word) && s.Value != "[]" {
			s.Value = "(a command)"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", s.Key, s.Value, s.Origin)
	}
	return table.Flush()
}
