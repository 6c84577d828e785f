package server

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// TestPageView holds the one word for each state, and what is left out for who may not see names of paths.
func TestPageView(t *testing.T) {
	peer := func(connected, equal bool) *apiv1.Peer { return &apiv1.Peer{Connected: connected, Equal: equal} }
	for want, s := range map[string]*apiv1.StatusResponse{
		"starting/warn":       {},
		"unadmitted/warn":     {Ready: true},
		"paused/warn":         {Ready: true, PolicySerial: 1, Paused: true},
		"single/warn":         {Ready: true, PolicySerial: 1},
		"1 away, alone/warn":  {Ready: true, PolicySerial: 1, Peers: []*apiv1.Peer{peer(false, false)}},
		"syncing/warn":        {Ready: true, PolicySerial: 1, Peers: []*apiv1.Peer{peer(true, true), peer(true, false)}},
		"synced/ok":           {Ready: true, PolicySerial: 1, Peers: []*apiv1.Peer{peer(true, true)}},
		"1 away/warn":         {Ready: true, PolicySerial: 1, Peers: []*apiv1.Peer{peer(true, true), peer(false, false)}},
		"alarm on 1 host/bad": {Ready: true, PolicySerial: 1, Peers: []*apiv1.Peer{peer(true, true)}, Alarms: []*apiv1.Alarm{{}, {}}},
	} {
		if v := newPageData(s, nil); v.State+"/"+v.Level != want || v.Explanation == "" {
			t.Errorf("%s/%s, want %s", v.State, v.Level, want)
		}
	}
	exit := int32(1)
	s := &apiv1.StatusResponse{
		Alarms: []*apiv1.Alarm{{Code: "corrupt", Since: timestamppb.Now(), Message: "SECRET is damaged", Hint: "h"}},
		Mirrors: []*apiv1.Mirror{
			{Name: "/SECRET", Prefix: "/SECRET", Dir: "/srv/SECRET", State: "failing", LastError: "SECRET", LastOutput: "SECRET", Replaced: "SECRET", Notes: []string{"SECRET"}},
			{Name: "certs", Prefix: "/SECRET", State: "ok"},
			{Name: "p", State: "paused", LastError: "SECRET"},
		},
		Triggers: []*apiv1.Trigger{{Path: "/SECRET", Command: "SECRET", LastExit: &exit, LastOutput: "SECRET"}},
	}
	if text := shownPage(t, publicStatus(s), false); strings.Contains(text, "SECRET") || !strings.Contains(text, "mirrors[0]") || !strings.Contains(text, "certs") {
		t.Errorf("over TCP: %s", text)
	}
	text := shownPage(t, s, true)
	for _, want := range []string{
		"SECRET is damaged", "<code>/srv/SECRET</code>", "<span>SECRET</span>", `<b class="bad">failing</b></td><td class="n" data-l="Files"`, `<b class="ok">ok`,
		`<b class="warn">paused`, `<b class="bad">failing</b></td><td class="n" data-l="Runs"`, `data-l="Last exit">1<`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page over the socket lacks %s: %s", want, text)
		}
	}
	narrow := api.WithoutQuotes(&apiv1.StatusResponse{
		Alarms:   []*apiv1.Alarm{{Subject: "t", Message: "QUOTE"}, {Subject: "m", Message: "no space left"}},
		Mirrors:  []*apiv1.Mirror{{Name: "t", Mode: "template", LastError: "QUOTE"}, {Name: "m", Dir: "/srv", LastError: "no space left", LastOutput: "QUOTE"}},
		Triggers: []*apiv1.Trigger{{Path: "/p", Command: "QUOTE", LastOutput: "QUOTE", Runs: 3}},
	}).String()
	if strings.Contains(narrow, "QUOTE") || strings.Count(narrow, "no space left") != 2 || !strings.Contains(narrow, "/srv") || !strings.Contains(narrow, "/p") {
		t.Errorf("for a caller that controls the agent and may not read /: %s", narrow)
	}
	if public := publicStatus(s); strings.Contains(public.String(), "SECRET") {
		t.Errorf("for a caller that may not know names: %v", s)
	}
}

// plainServer serves what api.http serves, on a free port.
func (s *testServer) plainServer(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.ServePlain(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return "http://" + l.Addr().String()
}

func httpGet(t *testing.T, target, host string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequest(http.MethodGet, target, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Host = host
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close() //nolint:errcheck // read only
	var b strings.Builder
	_, _ = bufio.NewReader(response.Body).WriteTo(&b)
	return response, b.String()
}

func TestStatusPageHasResultsAtItsFirstLoad(t *testing.T) {
	s := startServer(t)
	s.page.log.patience = time.Minute
	s.fake.Clock = record.NewHLC(time.Now())
	if _, err := s.client.KV.Put(t.Context(), put("/a", "1")); err != nil {
		t.Fatal(err)
	}
	if _, page := s.do(t, http.MethodGet, "/", ""); !strings.Contains(page, `data-l="Result">live on`) {
		t.Error(page)
	}
}

// TestStatusPageTellsNoSecrets holds that no value is shown anywhere, and no path over TCP.
func TestStatusPageTellsNoSecrets(t *testing.T) {
	s := startServer(t)
	if _, err := s.client.KV.Put(t.Context(), put("/hidden/path", "hidden value")); err != nil {
		t.Fatal(err)
	}
	s.service.Alarms.Raise("paused", "", "<script>alert(1)</script>")
	_, full := s.do(t, http.MethodGet, "/", "")
	for _, want := range []string{"/hidden", "&lt;script&gt;alert(1)", "syncagent peers resume"} {
		if !strings.Contains(full, want) {
			t.Errorf("the socket's page lacks %q", want)
		}
	}
	base := s.plainServer(t)
	response, open := httpGet(t, base+"/", "localhost:7425")
	if strings.Contains(open, "/hidden") || strings.Contains(full+open, "hidden value") || !strings.Contains(full, "/hidden/path") || strings.Contains(full, "<script>alert") {
		t.Error("a page tells too much")
	}
	for _, want := range []string{"syncagent peers resume", "12D3x", "1 of 2 connected"} {
		if !strings.Contains(open, want) {
			t.Errorf("the open page lacks %q", want)
		}
	}
	for name, want := range map[string]string{
		"Content-Security-Policy": "default-src 'none'; style-src 'sha256-", "X-Content-Type-Options": "nosniff", "Cache-Control": "no-store",
	} {
		if got := response.Header.Get(name); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q", name, got)
		}
	}
	for _, outside := range []string{"http://", "https://", "//cdn", "@import", "url("} {
		if strings.Contains(strings.ReplaceAll(open, "http://localhost:7425/", ""), outside) {
			t.Errorf("the page refers to something outside: %s", outside)
		}
	}
	for host, want := range map[string]int{
		"evil.example": 421, "evil.example:7425": 421, "127.0.0.1:7425": 200, "[::1]:7425": 200, "localhost": 200, "10.0.0.1": 200,
	} {
		if response, _ := httpGet(t, base+"/", host); response.StatusCode != want {
			t.Errorf("host %s: %s", host, response.Status)
		}
	}
}

// TestStatusPageEvents holds that a viewer gets all sections, then those that change, and that streams are limited.
func TestStatusPageEvents(t *testing.T) {
	s := startServer(t)
	base := s.plainServer(t)
	open := func() *bufio.Scanner {
		response, err := http.Get(base + "/events")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { response.Body.Close() })
		lines := bufio.NewScanner(response.Body)
		lines.Buffer(nil, 1<<20)
		return lines
	}
	next := func(lines *bufio.Scanner) (sections map[string]string) {
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if err := json.Unmarshal([]byte(data), &sections); err != nil {
					t.Fatal(err)
				}
				return sections
			}
		}
		t.Fatal(lines.Err())
		return nil
	}
	lines := open()
	if first := next(lines); len(first) != 7 || !strings.Contains(first["peers"], "12D3x") {
		t.Errorf("%v", first)
	}
	s.service.Alarms.Raise("paused", "", "m")
	if second := next(lines); second["entries"] != "" || !strings.Contains(second["alarms"], "paused") || !strings.Contains(second["head"], "alarm on 1 host") {
		t.Errorf("%v", second)
	}
	for range pageStreams - 1 {
		next(open())
	}
	if _, once := httpGet(t, base+"/events", "localhost"); !strings.Contains(once, "12D3x") || !strings.Contains(once, "event: end\n") {
		t.Errorf("a viewer without a stream gets %q", once)
	}
}

func TestStatusPageEndsAStreamWhoseTokenWasReplaced(t *testing.T) {
	s := startServer(t)
	var token atomic.Value
	token.Store("old")
	s.page.Token = func() string { return token.Load().(string) }
	response, err := http.Get(strings.Replace(s.plainServer(t), "http://", "http://x:old@", 1) + "/events")
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response, err)
	}
	defer response.Body.Close() //nolint:errcheck // read only
	token.Store("new")
	if _, err := s.client.KV.Put(t.Context(), put("/later", "1")); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if strings.Contains(lines.Text(), "/later") {
			t.Fatal("the stream names a later path")
		}
	}
}

// quotingMirrors has a value wherever a command or a template can quote one.
type quotingMirrors struct{ fake.NoMirrors }

func (quotingMirrors) Status() ([]*apiv1.Mirror, []*apiv1.Trigger) {
	return []*apiv1.Mirror{
		{Name: "nginx", Dir: "/etc/nginx", State: "incomplete", LastOutput: "QUOTE"},
		{Name: "text", Mode: api.ModeTemplate, State: "incomplete", LastError: "QUOTE", PublicError: "it cannot be rendered"},
	}, []*apiv1.Trigger{{Path: "/p", Command: "QUOTE", LastOutput: "QUOTE"}}
}

func TestStatusPageQuotesNoValueEvenToRoot(t *testing.T) {
	s := startServerWith(t, func(o *Options) { o.Mirrors = quotingMirrors{} })
	s.service.Alarms.Raise(alarmcode.MirrorIncomplete, "text", "QUOTE")
	_, page := s.do(t, http.MethodGet, "/", "")
	if strings.Contains(page, "QUOTE") || !strings.Contains(page, "/etc/nginx") || !strings.Contains(page, "it cannot be rendered") {
		t.Error(page)
	}
}

func TestStatusPageListsEachPrefixOnce(t *testing.T) {
	s := startServer(t)
	for _, path := range []string{"/a", "/a-b/x", "/a.c", "/a/x"} {
		if _, err := s.client.KV.Put(t.Context(), put(path, "1")); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := s.page.count().prefixes, []pagePrefix{{"/a", 2}, {"/a-b", 1}, {"/a.c", 1}}; !slices.Equal(got, want) {
		t.Error(got)
	}
}

func TestStatusPageSpellsOutDirectionMarks(t *testing.T) {
	s := startServer(t)
	if _, err := s.client.KV.Put(t.Context(), put("/a\u202egpj.exe", "1")); err != nil {
		t.Fatal(err)
	}
	s.service.Alarms.Raise("paused", "", "\x1b[2J")
	if _, page := s.do(t, http.MethodGet, "/", ""); strings.ContainsAny(page, "\u202e\x1b") || !strings.Contains(page, `/a\u202egpj.exe`) {
		t.Errorf("%q", page)
	}
}

// Without the right to see paths, the page still names the mirror of an alarm, and says why it is held.
func TestPageSaysWhyAChangeIsHeld(t *testing.T) {
	text := shownPage(t, publicStatus(&apiv1.StatusResponse{
		Alarms:  []*apiv1.Alarm{{Code: "mirror-held", Subject: "web", Message: "SECRET"}, {Code: "mirror-held", Subject: "/SECRET"}},
		Mirrors: []*apiv1.Mirror{{Name: "web", State: "held", Cause: alarmcode.CauseStopped, LastError: "SECRET"}, {Name: "/SECRET", Prefix: "/SECRET"}},
	}), false)
	if strings.Contains(text, "SECRET") || !strings.Contains(text, "(mirrors[1], web)") || !strings.Contains(text, "another host has stopped the change") {
		t.Error(text)
	}
}
