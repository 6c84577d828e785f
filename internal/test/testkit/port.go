package testkit

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
)

// The ports are below those that the system gives to sockets that name none.
const first, count = 10_000, 10_000

var tried atomic.Int32

func init() { tried.Store(rand.Int32N(count)) }

// Port returns a port of 127.0.0.1 for a server that starts later, or is down for a while. Other tests listen on port 0.
// It is one that is free for TCP and UDP. Until the test ends no other one gets it, not even in another process.
func Port(t testing.TB) int {
	t.Helper()
	var err error
	for range count {
		port := first + int(tried.Add(1))%count
		var lock io.Closer
		lock, err = reserve(port)
		if err == nil {
			t.Cleanup(func() { _ = lock.Close() })
			return port
		}
	}
	t.Fatalf("no port is free: %v", err)
	return 0
}

// reserve locks a port by the name of an abstract socket, which ends with its process.
func reserve(port int) (lock io.Closer, err error) {
	lock, err = net.ListenPacket("unixgram", fmt.Sprint("@syncagent-test-port-", port))
	if err != nil {
		return nil, err
	}
	if err := probe(fmt.Sprint("127.0.0.1:", port)); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// probe returns an error if a program uses an address.
func probe(address string) error {
	syscall.ForkLock.RLock() // a child would keep these sockets open until it has loaded its program
	defer syscall.ForkLock.RUnlock()
	tcp, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	udp, err := net.ListenPacket("udp", address)
	if err != nil {
		return errors.Join(err, tcp.Close())
	}
	return errors.Join(tcp.Close(), udp.Close())
}
