package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/internal/record"
)

// TestDoctorPassesAHealthyHost: addresses that the host does not need are no failure.
func TestDoctorPassesAHealthyHost(t *testing.T) {
	first := record.PublicKey{1}
	named := func(ip string) string { return "/ip4/" + ip + "/tcp/1/p2p/" + first.String() }
	many := []string{named("192.0.2.1")}
	for i := range 30 {
		many = append(many, named(fmt.Sprint("198.18.0.", i)))
	}
	for name, tc := range map[string]struct {
		bootstrap []string
		connected bool
		want      []string // the start of each finding
	}{
		"a bridge of the first host":  {[]string{named("172.17.0.1"), named("192.0.2.1")}, false, []string{"ok /ip4/192.0.2.1", "warn no answer at further"}},
		"many addresses":              {many, false, []string{"ok /ip4/192.0.2.1", "warn no answer at further"}},
		"the first host is gone":      {[]string{named("192.0.2.9")}, true, []string{"warn /ip4/192.0.2.9"}},
		"and no other one is known":   {[]string{named("192.0.2.9")}, false, []string{"fail /ip4/192.0.2.9"}},
		"only another agent answers":  {[]string{named("192.0.2.2"), named("192.0.2.9")}, false, []string{"warn /ip4/192.0.2.2", "fail /ip4/192.0.2.9"}},
		"another program on the port": {[]string{"/ip4/192.0.2.3/tcp/1"}, false, []string{"fail /ip4/192.0.2.3/tcp/1 does not answer (TCP: the port is open"}},
	} {
		agents := map[string]record.PublicKey{"192.0.2.1:1": first, "192.0.2.2:1": {2}, "192.0.2.3:1": {}}
		d := diagnosis{config: config.Config{Bootstrap: tc.bootstrap}, connected: tc.connected}
		d.identify = func(_ context.Context, _, at string) (record.PublicKey, error) {
			if agents[at] == (record.PublicKey{}) {
				return record.PublicKey{}, errors.New("EOF")
			}
			return agents[at], nil
		}
		d.bootstrap(t.Context(), func(_ context.Context, _, address string) (string, error) {
			if _, open := agents[address]; !open {
				return "", errors.New("timeout")
			}
			return address, nil
		})
		if got := strings.Split(d.text("bootstrap"), "\n"); !slices.EqualFunc(got, tc.want, strings.HasPrefix) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// TestDoctorWaitsForTheSecondNameServer: the resolver asks it after five seconds.
func TestDoctorWaitsForTheSecondNameServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	began := time.Now()
	r := reacher{func(ctx context.Context, _, _ string) ([]net.IP, error) {
		if end, _ := ctx.Deadline(); end.Sub(began) < 6*time.Second {
			return nil, context.DeadlineExceeded
		}
		return []net.IP{net.IPv4(127, 0, 0, 1)}, nil
	}}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	if at, err := r.reach(t.Context(), "tcp", "seed.test:"+port); err != nil || at != l.Addr().String() {
		t.Errorf("reached %q, %v", at, err)
	}
}

func TestDoctorExchange(t *testing.T) {
	const passed, busy, failed = apiv1.Echo_ECHO_PASSED, apiv1.Echo_ECHO_BUSY, apiv1.Echo_ECHO_FAILED
	for want, outcomes := range map[string][]apiv1.Echo{
		"":          {apiv1.Echo_ECHO_UNSPECIFIED},
		"ok":        {passed, passed},
		"ok warn":   {passed, failed},
		"warn":      {busy},
		"warn warn": {busy, failed},
		"fail":      {failed, failed},
	} {
		var hosts []*apiv1.Host
		for _, o := range outcomes {
			hosts = append(hosts, &apiv1.Host{Name: "web2", Echo: o})
		}
		var d diagnosis
		d.exchange(hosts)
		var got []string
		for _, f := range d.findings {
			got = append(got, string(f.Severity))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%v: %v, want %s", outcomes, d.findings, want)
		}
	}
}

// Where large packets vanish the port answers, but no handshake ends. A firewall is then the wrong thing to look at.
func TestAnOpenPortWithoutAHandshakeLeadsToAPauseOrTheMTU(t *testing.T) {
	d := diagnosis{identify: func(context.Context, string, string) (record.PublicKey, error) {
		return record.PublicKey{}, context.DeadlineExceeded
	}}
	byTCP := d.greet(t.Context(), "tcp", "web1:7424", "")
	d.reached("web1:7424", []reached{byTCP})
	d.reached("web1:7424", []reached{byTCP, {network: "udp"}}) // the packets of QUIC are small enough
	for _, f := range d.findings {
		if f.Severity != SeverityFail || !strings.Contains(f.Hint, "MTU") || !strings.Contains(f.Hint, "peers resume") {
			t.Errorf("%+v", f)
		}
	}
}

func TestDoctorInAShop(t *testing.T) {
	const ok, away = apiv1.HostState_HOST_STATE_OK, apiv1.HostState_HOST_STATE_AWAY
	for state, want := range map[apiv1.HostState]string{
		ok:   "ok 1 connected, 0 of them with the same blocks; 1 more reached through relays",
		away: "fail none of 2 peers is connected; hub: no answer in time",
	} {
		var d diagnosis
		d.peers(&apiv1.StatusResponse{Peers: []*apiv1.Peer{
			{PeerId: "bakery", Error: "this host has its address now"},
			{PeerId: "hub", Connected: state == ok, Error: "no answer in time"},
		}}, []*apiv1.Host{{PeerId: "bakery", State: state}, {PeerId: "hub", State: state, LastHeard: timestamppb.Now()}})
		if got := d.text("peers"); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestDoctorNamesNoRelaysInALargeNetwork(t *testing.T) {
	peers := slices.Repeat([]*apiv1.Peer{{PeerId: "far"}}, 65)
	peers[0] = &apiv1.Peer{Connected: true}
	var d diagnosis
	d.peers(&apiv1.StatusResponse{Peers: peers}, []*apiv1.Host{{PeerId: "far", State: apiv1.HostState_HOST_STATE_OK}})
	if got := d.text("peers"); !strings.Contains(got, "64 more reached on demand") {
		t.Error(got)
	}
}

func TestDoctorSaysWhereNamesAreLookedUp(t *testing.T) {
	d := diagnosis{config: config.Default()}
	d.config.Bootstrap = []string{"web1.local:7424"}
	d.bootstrap(t.Context(), func(context.Context, string, string) (string, error) { return "", &net.DNSError{IsNotFound: true} })
	if len(d.findings) != 1 || !strings.Contains(d.findings[0].Hint, "/etc/hosts and DNS") {
		t.Errorf("%+v", d.findings)
	}
}
