package testkit

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
)

func TestPortIsGivenOnce(t *testing.T) {
	if _, err := reserve(Port(t)); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("it is reserved again: %v", err)
	}
}

func TestProbeFindsUsersOfBothTransports(t *testing.T) {
	byTCP, byUDP := fmt.Sprint("127.0.0.1:", Port(t)), fmt.Sprint("127.0.0.1:", Port(t))
	tcp, err := net.Listen("tcp", byTCP)
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", byUDP)
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for _, address := range []string{byTCP, byUDP} {
		if err := probe(address); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: %v", address, err)
		}
	}
}
