package writer

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/holdup"
	"syncagent/internal/test/testkit"
)

const (
	stored    = apiv1.Stage_STAGE_STORED
	mirrored  = apiv1.Stage_STAGE_MIRRORED
	triggered = apiv1.Stage_STAGE_TRIGGERED
)

func TestWaitText(t *testing.T) {
	hosts := []*apiv1.HostProgress{
		{Name: "off", PeerId: "1", Error: "not connected"},
		{Name: "next", PeerId: "2", Stage: stored, Error: "some words", Reason: &apiv1.Reason{Kind: "stopped", Held: true, Host: "bad"}},
		{Name: "canary", PeerId: "3", Stage: mirrored},
		{Name: "done", PeerId: "4", Stage: triggered},
		{Name: "idle", PeerId: "5", Stage: stored, Unmirrored: true},
		{Name: "bad", PeerId: "6", Stage: stored, Error: "mirror m: exit status 1"},
	}
	for want, question := range map[string]*apiv1.WaitRequest{
		"stored 5/6; pending: off": {Stage: stored},
		"failed: bad; stored 5/6, mirrored 2/5, triggered 1/5; pending: canary, next, off": {Stage: triggered},
		"mirrored 2/2": {Stage: mirrored, Hosts: []string{"3", "4"}},
		"mirrored 2/3, triggered 1/3; pending: canary, next": {Stage: triggered, Hosts: []string{"2", "3", "4"}},
	} {
		if got := new(waitLine).text(question, hosts); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestWaitTextNamesTheStepAndItsHost(t *testing.T) {
	busy := func(name string, doing apiv1.MirrorActivity_Doing) *apiv1.HostProgress {
		return &apiv1.HostProgress{Name: name, Stage: stored, Activity: &apiv1.MirrorActivity{Doing: doing}}
	}
	waits := func(name string, why holdup.Reason) *apiv1.HostProgress {
		return &apiv1.HostProgress{Name: name, Stage: stored, Waiting: "some words", WaitReason: reasons.Message(why)}
	}
	const probing, reloading = apiv1.MirrorActivity_DOING_PROBING, apiv1.MirrorActivity_DOING_RELOADING
	tries := holdup.Reason{Kind: holdup.WaitTrying, Host: "web3", Step: 1, Steps: 2, Path: "/a"}
	done := &apiv1.HostProgress{Name: "web3", Stage: triggered}
	var line waitLine
	for _, look := range []struct {
		hosts []*apiv1.HostProgress
		want  string
	}{
		{[]*apiv1.HostProgress{busy("web1", reloading), done}, "web1 is reloading; mirrored 1/2, triggered 1/2"},
		{[]*apiv1.HostProgress{waits("web1", tries), busy("web3", probing)}, "wave 1 of 2: web3 is probing; mirrored 0/2, triggered 0/2"},
		{[]*apiv1.HostProgress{waits("web1", tries), {Name: "web3", Stage: stored}}, "wave 1 of 2: canary web3 is testing the change; mirrored 0/2, triggered 0/2"},
		{[]*apiv1.HostProgress{waits("web1", tries), done}, "wave 1 of 2: web3 has passed; mirrored 1/2, triggered 1/2"},
		{[]*apiv1.HostProgress{waits("web1", holdup.Reason{Kind: holdup.LockBlocked}), busy("web2", reloading)}, "web1: some words; web2 is reloading; mirrored 0/2, triggered 0/2"},
		{[]*apiv1.HostProgress{busy("web1", probing), busy("web2", probing), done}, "last wave: web1 and 1 more are probing; mirrored 1/3, triggered 1/3"},
	} {
		if got := line.text(&apiv1.WaitRequest{Stage: triggered}, look.hosts); got != look.want {
			t.Errorf("%q, want %q", got, look.want)
		}
	}
}

func TestWaitTextCallsATrialOfServicesNoReload(t *testing.T) {
	host := &apiv1.HostProgress{Name: "web1", Stage: mirrored, Activity: &apiv1.MirrorActivity{Doing: apiv1.MirrorActivity_DOING_RELOADING}}
	question := &apiv1.WaitRequest{Stage: triggered, Paths: []string{api.ServicesPrefix + "/@web"}}
	const want = "web1 is trying the services; triggered 0/1"
	if got := new(waitLine).text(question, []*apiv1.HostProgress{host}); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// slowKV answers a wait of a minute once the terminal has shown its answer to a short one.
type slowKV struct {
	apiv1connect.UnimplementedKVHandler
	screen string
	seen   chan struct{}
}

const pendingLine = "s: stored 1/2; pending: web2\r"

// Write takes the output of the terminal.
func (k *slowKV) Write(output []byte) (int, error) {
	if !strings.Contains(k.screen, pendingLine) {
		k.screen += string(output)
		if strings.Contains(k.screen, pendingLine) {
			close(k.seen)
		}
	}
	return len(output), nil
}

func (k *slowKV) Wait(ctx context.Context, r *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error) {
	if r.Msg.GetTimeout().AsDuration() < time.Minute {
		return connect.NewResponse(&apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{{Name: "web1", Stage: stored}, {Name: "web2"}}}), nil
	}
	select {
	case <-k.seen:
	case <-ctx.Done():
	}
	return connect.NewResponse(&apiv1.WaitResponse{Done: true}), nil
}

func TestWaitShowsItsProgressOnATerminal(t *testing.T) {
	t.Parallel()
	agent := &slowKV{seen: make(chan struct{})}
	_, handler := apiv1connect.NewKVHandler(agent)
	socket := testkit.Serve(t, handler)
	shown := clitest.OnWatchedTerminal(t, agent, func(terminal *os.File) {
		env := &cli.Env{Socket: socket, RawStderr: terminal}
		w := &Writer{env: env, agent: env.Agent()}
		r, err := w.askWait(t.Context(), &apiv1.WaitRequest{Stage: stored}, time.Minute)
		if err != nil || !r.GetDone() {
			t.Errorf("the answer is %v, %v; want that of the wait itself", r, err)
		}
	})
	if !strings.Contains(shown, pendingLine) || !strings.HasSuffix(shown, "\r\033[K") {
		t.Errorf("printed %q", shown)
	}
}

func TestFailedWaitCountsTheHostsThatAreHeldBack(t *testing.T) {
	const held = "mirror m: held back: web2 stopped it: the check refused it"
	for _, c := range []struct {
		errors, named []string // of web1, web2 and web3
		text, json    string
	}{
		{[]string{held, "mirror m: the check refused it", held}, nil, "failed on web2, and 2 other hosts did not try it", "failed on web1, web2, web3"},
		{[]string{held, "", ""}, []string{"web1"}, "failed on web2, and 1 other host did not try it", "failed on web1"},
		{[]string{"mirror m: held back: another host has stopped it"}, nil, "held back on web1", "failed on web1"},
	} {
		r := &apiv1.WaitResponse{}
		for i, text := range c.errors {
			name := "web" + string(rune('1'+i))
			r.Hosts = append(r.Hosts, &apiv1.HostProgress{Name: name, PeerId: name, Stage: stored, Error: text, Reason: reasons.Message(holdup.ParseFaultV010(text))})
		}
		for format, want := range map[string]string{"text": c.text, "json": c.json} {
			w := &Writer{env: &cli.Env{Format: format, Stderr: io.Discard}, wait: &apiv1.WaitRequest{Stage: triggered}}
			if e := api.ErrorOf(w.waitFailure(t.Context(), r, c.named, "")); !strings.HasSuffix(e.Message, "agents: "+want) {
				t.Errorf("%s: %q, want %q", format, e.Message, want)
			}
		}
	}
}
