package nethost

import (
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/quic-go/quic-go"
)

// Cause returns why a dial failed, in one line: the library's text has a line for each address. It returns "" if nobody answered.
func Cause(err error) string {
	dial, ok := errors.AsType[*swarm.DialError](err)
	if !ok || len(dial.DialErrors) == 0 {
		if lookup, ok := errors.AsType[*net.DNSError](err); ok {
			return lookup.Error()
		}
		if timedOut(err) {
			return ""
		}
		return strings.Join(strings.Fields(err.Error()), " ")
	}
	// Hosts share some addresses, such as that of Docker's bridge. One of these says nothing if the peer has others.
	toOther := func(d swarm.TransportError) bool { return !errors.Is(d.Cause, swarm.ErrDialToSelf) }
	if !slices.ContainsFunc(dial.DialErrors, toOther) {
		return "this host has its address now"
	}
	var causes []string
	for _, d := range dial.DialErrors {
		// Where nobody is, QUIC ends like this, whatever TCP returned. TCP also says in a word why nothing can be sent.
		if timedOut(d.Cause) || errors.Is(d.Cause, &quic.TransportError{ErrorCode: quic.InternalError}) {
			continue
		}
		if other, ok := errors.AsType[sec.ErrPeerIDMismatch](d.Cause); ok {
			return "another host has its address now: " + other.Actual.String()
		}
		if !toOther(d) {
			continue
		}
		cause := d.Cause
		for next := errors.Unwrap(cause); next != nil; next = errors.Unwrap(next) {
			cause = next
		}
		if text := cause.Error(); !slices.Contains(causes, text) {
			causes = append(causes, text)
		}
	}
	return strings.Join(causes, ", ")
}

func timedOut(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}
