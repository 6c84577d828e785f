//go:build linux && !client

package hostcmd

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"syncagent/agent/config"
)

// Free ports are picked below the range that Linux uses for outgoing connections, so that they are still free when the agent
// starts.
const (
	firstPort = 20000
	lastPort  = 32000
)

// FreePort returns a port that is free for TCP and UDP. The agent that gets it may start much later, so no other call returns the
// same port while this process lives, not even in another process.
func FreePort() (int, error) { return freePort(isFree) }

// freePort claims a port that free accepts. It begins at a random one, since the claims of commands that have ended are gone.
func freePort(free func(port int) bool) (int, error) {
	const span = lastPort - firstPort
	start := rand.IntN(span)
	for i := range span {
		port := firstPort + (start+i)%span
		release, ok := claim(port)
		if !ok {
			continue
		}
		if free(port) {
			return port, nil
		}
		release()
	}
	return 0, errors.New("no free port found: choose addresses with --listen")
}

// claim marks a port as chosen, unless it is marked already. The mark is the name of an abstract socket, which ends with the process.
// Where a sandbox forbids such sockets, every claim succeeds.
func claim(port int) (release func(), ok bool) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return func() {}, true
	}
	release = func() { _ = unix.Close(fd) }
	err = unix.Bind(fd, &unix.SockaddrUnix{Name: fmt.Sprint("@syncagent-port-", port)})
	if errors.Is(err, unix.EADDRINUSE) {
		release()
		return nil, false
	}
	return release, true
}

// isFree reports whether the port is free for TCP and UDP on all addresses.
func isFree(port int) bool {
	address := ":" + strconv.Itoa(port)
	l, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer l.Close() //nolint:errcheck // nothing was sent
	u, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	_ = u.Close()
	return true
}

// listenAddresses returns the addresses for the configuration: the given ones, or the defaults. Port 0, and in a private
// folder the default port, is replaced by a free one.
func listenAddresses(given []string, private bool) ([]string, error) {
	addresses, replaced := given, "0"
	if len(given) == 0 {
		addresses, replaced = config.Default().Listen, "7424"
		if !private {
			return addresses, nil
		}
	}
	place := regexp.MustCompile("(/tcp/|/udp/|^[^/]*:)" + replaced + "(/|$)")
	if !slices.ContainsFunc(addresses, place.MatchString) {
		return addresses, nil
	}
	port, err := FreePort()
	if err != nil {
		return nil, err
	}
	out := make([]string, len(addresses))
	for i, a := range addresses {
		out[i] = place.ReplaceAllString(a, fmt.Sprintf("${1}%d${2}", port))
	}
	return out, nil
}

// freeHTTP returns a free address for health and metrics, beside those on which the agent will listen.
func freeHTTP(listen []string) (string, error) {
	port, err := freePort(func(port int) bool {
		taken := func(a string) bool {
			return slices.Contains(strings.Split(a, "/"), strconv.Itoa(port)) || strings.HasSuffix(a, ":"+strconv.Itoa(port))
		}
		return isFree(port) && !slices.ContainsFunc(listen, taken)
	})
	return fmt.Sprintf("127.0.0.1:%d", port), err
}
