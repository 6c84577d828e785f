package client

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/sys/pause"
)

// dialled is a connection that knows its address.
type dialled struct {
	net.Conn
	address string
}

func TestDial(t *testing.T) {
	connect := func(ctx context.Context, _, address string) (net.Conn, error) {
		switch {
		case strings.HasPrefix(address, "refuses"):
			return nil, errors.New("refused")
		case strings.HasPrefix(address, "answers") && pause.For(ctx, time.Second):
			return dialled{address: address}, nil
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	for _, c := range []struct {
		name   string
		lookup time.Duration
		ips    []string
		want   string // the address, or the error
		within time.Duration
	}{
		{"two name servers are down", 10 * time.Second, []string{"answers"}, "answers:7426", 11 * time.Second},
		{"all name servers are down", time.Hour, nil, "dial tcp: context deadline exceeded", 30 * time.Second},
		{"the host is off", 0, []string{"silent"}, "context deadline exceeded", 5 * time.Second},
		{"nothing listens", 0, []string{"refuses", "refuses"}, "refused", 0},
		{"only the last address works", 0, []string{"silent", "refuses", "silent", "answers"}, "answers:7426", 2 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lookup := func(ctx context.Context, _ string) ([]string, error) {
					pause.For(ctx, c.lookup)
					return c.ips, ctx.Err()
				}
				start := time.Now()
				conn, err := dialer{lookup, connect}.dial(t.Context(), "tcp", "web1:7426")
				got, _ := conn.(dialled)
				if err != nil {
					got.address = err.Error()
				}
				if took := time.Since(start); got.address != c.want || took > c.within {
					t.Errorf("%q after %s, want %q within %s", got.address, took, c.want, c.within)
				}
			})
		})
	}
}
