package main

import (
	"os/exec"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// Each call of the command line initialises every package that is linked, so those that nothing here needs stay out.
func TestCommandLinksNoUnusedTransports(t *testing.T) {
	testkit.Slow(t)
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for dep := range strings.Lines(string(out)) {
		dep = strings.TrimSpace(dep)
		if dep == "github.com/libp2p/go-libp2p" {
			t.Errorf("the command links %s, which brings all transports of libp2p: take its parts, as package p2p does", dep)
		}
		for _, heavy := range []string{
			"testing", "github.com/gorilla/websocket", "github.com/pion", "github.com/quic-go/webtransport-go", "go.uber.org/fx",
			"google.golang.org/grpc",
			"net/http/pprof", // it would also serve the profiler on the default mux of a program that embeds the agent
		} {
			if strings.HasPrefix(dep+"/", heavy+"/") {
				t.Errorf("the command links %s", dep)
			}
		}
	}
}
