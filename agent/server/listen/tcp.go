package listen

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"syncagent/agent/api"
)

// TCP listens on the address that a setting names, as soon as that can be done. Report gets the error of each attempt.
func TCP(setting, address string, report func(error)) net.Listener {
	return newListener(listenLate(address, func() (net.Listener, error) { return listenTCP(setting, address) }, report))
}

func listenTCP(setting, address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, &api.Error{Code: api.CodeInUse, Err: err, Message: "address " + address + " of " + setting + " is in use",
			Hint: "stop what listens there, or change " + setting + " (empty: do not listen)"}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	return l, nil
}

// lateListener is a listener whose address, or what else it needs, may not be there yet: Accept waits for it. So what it
// serves opens by itself, and holds up nothing else.
type lateListener struct {
	address string                       // as configured, for Addr until it is open
	open    func() (net.Listener, error) // tried again and again until it succeeds
	report  func(error)                  // gets the error of each attempt; nil: it is open
	settled chan struct{}                // closed when it is open, or closed before that

	mu     sync.Mutex // held while open runs
	l      net.Listener
	closed bool
}

// listenLate makes the first attempt before it returns.
func listenLate(address string, open func() (net.Listener, error), report func(error)) *lateListener {
	l := &lateListener{address: address, open: open, report: report, settled: make(chan struct{})}
	l.try()
	return l
}

// try opens the listener unless it is open or closed. It returns nil if it is not open. Listeners.Refresh calls it, too, so that the
// alarm ends as soon as an operator has fixed its reason.
func (l *lateListener) try() net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.l != nil || l.closed {
		return l.l
	}
	opened, err := l.open()
	l.report(err)
	if err == nil {
		l.l = opened
		close(l.settled)
	}
	return l.l
}

// Accept implements net.Listener.
func (l *lateListener) Accept() (net.Conn, error) {
	for {
		if opened := l.try(); opened != nil {
			return opened.Accept()
		}
		select {
		case <-l.settled:
			if l.try() == nil {
				return nil, net.ErrClosed
			}
		case <-time.After(refreshEvery):
		}
	}
}

// Close implements net.Listener.
func (l *lateListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.l != nil {
		return l.l.Close()
	}
	if !l.closed {
		l.closed = true
		close(l.settled)
	}
	return nil
}

// Addr implements net.Listener.
func (l *lateListener) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.l != nil {
		return l.l.Addr()
	}
	return configuredAddr(l.address)
}

// configuredAddr is an address that nobody listens on yet.
type configuredAddr string

func (configuredAddr) Network() string  { return "tcp" }
func (a configuredAddr) String() string { return string(a) }
