package p2p

import (
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/firstsync"
	"syncagent/p2p/internal/nethost"
)

// No kernel has a route to a link-local address without an interface.
var errNoRoute = &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.ParseIP("fe80::1"), Port: 1}, Err: os.NewSyscallError("connect", syscall.ENETUNREACH)}

func TestOnlyTheKernelSaysThatThereIsNoRoute(t *testing.T) {
	rejected := &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, Err: errNoRoute.Err}
	for err, want := range map[error]bool{
		errNoRoute:               true,
		rejected:                 false,
		context.DeadlineExceeded: false,
	} {
		if got := nethost.NoRoute(err); got != want {
			t.Errorf("%#v: %t", err, got)
		}
	}
}

func TestBlindnessOf(t *testing.T) {
	self := trip{addr: "a", place: "127.0.1.1:1", self: true}
	cut := trip{addr: "b", place: "192.0.2.1:1", noRoute: true}
	for name, c := range map[string]struct {
		trips []trip
		want  string
	}{
		"only itself":               {[]trip{self}, ""},
		"only itself, without IPv6": {[]trip{self, {addr: "a", place: "[2001:db8::1]:1", noRoute: true}}, ""},
		"no route":                  {[]trip{self, {addr: "a", place: "[::1]:1"}, cut}, "it has no route to b"},
		"one name for all":          {[]trip{self, {addr: "a", place: cut.place, noRoute: true}}, "it has no route to a"},
		"no name server":            {[]trip{self, {addr: "b"}}, "it waits for DNS to answer for b"},
		"one of two names fails":    {[]trip{self, {addr: "b"}, {addr: "c", place: "192.0.2.2:1"}}, "it waits for DNS to answer for b"},
		"a route by IPv6":           {[]trip{self, cut, {addr: "b", place: "[2001:db8::1]:1"}}, ""},
		"a route to one of two":     {[]trip{self, cut, {addr: "c", place: "192.0.2.2:1"}}, ""},
	} {
		if got := blindnessOf(c.trips); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestHostFoundsNoNetworkWithoutARoute(t *testing.T) {
	for _, cure := range []string{"a route", "on purpose"} {
		t.Run(cure, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				keys, policy := testMembers(t, 1)
				tcp, own := machine(t)
				_, other := machine(t)
				var routed atomic.Bool
				o := Options{Listen: own, ListenTCP: tcp.Listen, Bootstrap: append(other, own...), FirstSync: newHostState(t)}
				o.DialTCP = func(ctx context.Context, place string) (net.Conn, error) {
					c, err := tcp.Dial(ctx, place)
					if err != nil && !routed.Load() {
						return nil, errNoRoute
					}
					return c, err
				}
				n := start(t, "new", newFake(keys[0], policy), o).node
				time.Sleep(time.Minute)
				if said := strings.Join(n.Outlook().Lines, "\n"); !strings.Contains(said, "no route to "+other[0]) {
					t.Errorf("status: %s", said)
				}
				if cure == "a route" {
					routed.Store(true)
				} else if err := n.SetBootstrap(own); err != nil {
					t.Fatal(err)
				}
				time.Sleep(foundAfter - time.Millisecond)
				if o.FirstSync.Stage() != firstsync.Alone {
					t.Fatal("it has founded a network before members could call")
				}
				eventuallyIn(t, time.Minute, func() bool { return o.FirstSync.Stage() == firstsync.Synced }, "it has a network")
			})
		})
	}
}

func TestHostFoundsNoNetworkWhileDNSFails(t *testing.T) {
	for _, cure := range []string{"no such name", "on purpose"} {
		t.Run(cure, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				keys, policy := testMembers(t, 1)
				tcp, own := machine(t)
				var answers atomic.Bool
				o := Options{Listen: own, ListenTCP: tcp.Listen, DialTCP: tcp.Dial, Bootstrap: own, FirstSync: newHostState(t)}
				n := start(t, "new", newFake(keys[0], policy), o).node
				synctest.Wait() // until the first survey has ended
				n.dialer.Lookup = func(_ context.Context, _, name string) ([]net.IP, error) {
					return nil, &net.DNSError{Name: name, IsNotFound: answers.Load()}
				}
				if err := n.SetBootstrap(append([]string{"web1.test:7424"}, own...)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
				said := strings.Join(n.Outlook().Lines, "\n")
				if o.FirstSync.Stage() != firstsync.Alone || !strings.Contains(said, "waits for DNS to answer for web1.test:7424\nto found one on purpose") {
					t.Fatalf("stage %v, status: %s", o.FirstSync.Stage(), said)
				}
				if cure == "no such name" {
					answers.Store(true)
				} else if err := n.SetBootstrap(own); err != nil {
					t.Fatal(err)
				}
				eventuallyIn(t, time.Minute, func() bool { return o.FirstSync.Stage() == firstsync.Synced }, "it has a network")
			})
		})
	}
}
