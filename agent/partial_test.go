package agent_test

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/agenttest"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/mirrors"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// putAll writes values in one batch. Each has its path as its text.
func (a *testAgent) putAll(paths ...string) {
	a.t.Helper()
	batch := &apiv1.BatchRequest{}
	for _, path := range paths {
		batch.Ops = append(batch.Ops, &apiv1.Op{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: path, Value: []byte(path)}}})
	}
	if _, err := a.client.KV.Batch(a.t.Context(), connect.NewRequest(batch)); err != nil {
		a.t.Fatal(err)
	}
}

// numbered returns so many paths of one format.
func numbered(format string, count int) (paths []string) {
	for i := range count {
		paths = append(paths, fmt.Sprintf(format, i))
	}
	return paths
}

// requests returns how many requests of the service KV the agent has answered.
func (a *testAgent) requests() (sum int) {
	a.t.Helper()
	var metrics strings.Builder
	if err := a.client.Fetch(a.t.Context(), "/metrics", &metrics); err != nil {
		a.t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^syncagent_api_requests_total.*"KV/.* (\d+)$`).FindAllStringSubmatch(metrics.String(), -1) {
		n, _ := strconv.Atoi(m[1])
		sum += n
	}
	return sum
}

// render renders a template of confd as a service does.
func (a *testAgent) render(text string) (result template.Result, err error) {
	a.t.Helper()
	c, failed := client.Dial(a.config.API.Socket)
	if failed != nil {
		a.t.Fatal(failed)
	}
	defer c.Close()
	mirrors.ForFiles(c)
	_, failed = mirrors.Source{Client: c}.View(a.t.Context(), func(r template.Reader) error {
		result, err = template.Render(a.t.Context(), template.Template{Text: text, Functions: template.Confd}, r)
		return nil
	})
	return result, errors.Join(err, failed)
}

func TestTemplateNeedsFewRequests(t *testing.T) {
	t.Parallel()
	a := startAgent(t, nil)
	const count = 200
	a.putAll(numbered("/web/%03d/addr", count)...)
	a.putAll(numbered("/weight/%03d", count)...)
	for _, path := range numbered("/certs/%03d", 40) { // too large to come with their names
		if err := a.put(path, strings.Repeat("c", 4000)); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct{ text, each string }{
		"listed values":      {`{{getv (printf "/web/%s/addr" .)}}`, "/web/%03d/addr"},
		"nested lists":       {`{{$h := .}}{{range ls (printf "/web/%s" $h)}}{{getv (printf "/web/%s/%s" $h .)}}{{end}}`, "/web/%03d/addr"},
		"absent keys":        {`{{getv (printf "/web/%s/port" .) .}}{{if exists (printf "/web/%s" .)}}!{{end}}`, "%03d"},
		"empty lists":        {`{{.}}{{range ls (printf "/web/%s/tags" .)}}!{{end}}`, "%03d"},
		"another prefix":     {`{{getv (printf "/weight/%s" .)}}`, "/weight/%03d"},
		"absent, elsewhere":  {`{{getv (printf "/none/%s" .) .}}`, "%03d"},
		"absent, at the top": {`{{getv (printf "/%s" .) .}}`, "%03d"},
		"larger values":      {`{{.}}{{if eq . "007"}}{{range ls "/certs"}}{{if ne 4000 (len (getv (printf "/certs/%s" .)))}}!{{end}}{{end}}{{end}}`, "%03d"},
	} {
		before := a.requests()
		got, err := a.render(`{{range lsdir "/web"}}` + c.text + `{{end}}`)
		requests, most := a.requests()-before, 15
		if name == "absent, at the top" { // it takes more reads to have /web listed again
			most = 40
		}
		if err != nil || string(got.Text) != strings.Join(numbered(c.each, count), "") || requests > most {
			t.Errorf("%s: %.60q after %d requests: %v", name, got.Text, requests, err)
		}
	}
	got, err := a.render(`{{range seq 0 19}}{{getv (printf "/weight/%03d" .)}}{{end}}`)
	if _, depends := got.Used.Version("/weight/100"); err != nil || depends {
		t.Errorf("the template depends on a value that was only read ahead: %v", err)
	}
}

// A list leaves out what may not be read, so it cannot prove that such a key is absent.
func TestTemplateIsDeniedAKeyBelowItsList(t *testing.T) {
	t.Parallel()
	n := agenttest.Genesis()
	a := newTestAgent(t, n)
	policy := n.Policy(1, nil, fmt.Sprint("identity one ", a.key), "one peer", "one / write", "one /web/open read")
	if err := os.WriteFile(a.config.PolicyFile(), policy, 0o644); err != nil {
		t.Fatal(err)
	}
	a.start()
	a.putAll("/web/open/addr", "/web/closed/addr")
	got, err := a.render(`{{lsdir "/web" | len}}{{getv "/web/open/port" "80"}}`)
	if err != nil || string(got.Text) != "180" {
		t.Errorf("%q, %v", got.Text, err)
	}
	for _, read := range []string{`getv "/web/closed/addr" ""`, `exists "/web/none"`, `lsdir "/" | len}}{{exists "/none"`, `ls "/web/closed" | len`} {
		if _, err := a.render(`{{lsdir "/web" | len}}{{` + read + `}}`); !errors.Is(err, mirror.ErrDenied) {
			t.Errorf("%s: %v, want a denial", read, err)
		}
	}
}

func TestPartsOfAList(t *testing.T) {
	t.Parallel()
	a := startAgent(t, nil)
	for _, path := range []string{"/p/d/1", "/p/z", "/p/d/2", "/p/a", "/p/gone1", "/p/gone2", "/q"} {
		a.putAll(path)
	}
	for _, path := range []string{"/p/gone2", "/p/gone1"} {
		if _, err := a.client.KV.Delete(t.Context(), connect.NewRequest(&apiv1.DeleteRequest{Path: path})); err != nil {
			t.Fatal(err)
		}
	}
	for want, r := range map[string]*apiv1.ListRequest{ // a complete entry has a "="
		"":                                    {NoEntries: true},
		"/p/a=/p/a /p/d/1 /p/z=/p/z":          {Depth: 1, Values: true},
		"/p/d/1":                              {Depth: 1, Names: true, StartsWith: "/p/d"},
		"/p/z /p/d/1 /p/a=/p/a /p/d/2=/p/d/2": {Details: new(uint32(2)), Values: true},
		"/p/a /p/d/1 /p/d/2 /p/z":             {Details: new(uint32(0))},
		"/p/gone2 /p/gone1=":                  {Details: new(uint32(1)), Deleted: true},
	} {
		r.Prefix = "/p"
		var got []string
		cursor, err := a.client.Entries(t.Context(), r, func(e *apiv1.Entry) error {
			text := e.GetPath()
			if e.GetAuthor() != "" {
				text += "=" + string(e.GetValue())
			}
			got = append(got, text)
			_, _, err := record.ParseVersion(e.GetVersion())
			return err
		})
		if err != nil || cursor == "" || strings.Join(got, " ") != want {
			t.Errorf("%v: %q, want %q: %v", r, got, want, err)
		}
	}
	for _, r := range []*apiv1.ListRequest{
		{StartsWith: "/p"}, {Depth: 1, Paths: []string{"/q"}}, {Depth: 1, Details: new(uint32(1))}, {Details: new(uint32(api.MaxListed + 1))},
	} {
		if _, err := a.client.Entries(t.Context(), r, func(*apiv1.Entry) error { return nil }); api.CodeOf(err) != api.CodeBadRequest {
			t.Errorf("%v: %v, want a refusal", r, err)
		}
	}
	for limit, want := range map[uint32]int64{0: 4, 3: 3, 9: 4} {
		r, err := a.client.KV.Count(t.Context(), connect.NewRequest(&apiv1.CountRequest{Prefix: "/p", Limit: limit}))
		if err != nil || r.Msg.GetCount() != want {
			t.Errorf("count up to %d: %v, %v", limit, r, err)
		}
	}
}
