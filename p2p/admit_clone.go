package p2p

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/alarmcode"
	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/dial"
)

// A copied host has the identity, the data and the known addresses of its original. Together with the original it would write into
// the same network: a test in a copy of production would change production. So an agent that has moved first asks at its last
// addresses whether an agent with its identity runs there. Once it has found one, it connects to nobody until an operator
// resumes it: the original may be off for only a moment, and the copy may have taken writes meanwhile.

const (
	silenceAlarm  = 8 * time.Second // at a former address that takes connections; after that, an alarm says why this host still waits
	originalTries = 3               // at an address that takes connections: a busy original may not answer on the first one
)

// copyGuard keeps a copied host away from the network. Node.Run calls waitWhileCloned before it starts anything else. It has no lock.
type copyGuard struct {
	self      record.PublicKey
	peersFile string // empty: nothing is recorded
	book      *addrbook.Book
	here      func() []ma.Multiaddr // the addresses that this host has now
	dialer    *dial.Dialer
	alarm     alarmFunc
	log       *slog.Logger
	resumed   pause.Signal // by an operator
}

func (cg *copyGuard) resume() { cg.resumed.Notify() }

// waitWhileCloned blocks if another agent with this identity answers at this host's previous addresses, or did so before. Each Resume
// asks there again, and ends the wait if nobody answers.
func (cg *copyGuard) waitWhileCloned(ctx context.Context) {
	at := cg.seenOriginal()
	if at == "" {
		at = cg.lookForOriginal(ctx, silenceAlarm)
	}
	if at == "" {
		return
	}
	for at != "" {
		cg.noteOriginal(at)
		cg.alarm(alarmcode.Copied, "an agent with the same identity was seen at "+at+": this host is a copy, and stays disconnected")
		if !cg.resumed.Wait(ctx) {
			return
		}
		at = cg.originalAt(ctx)
	}
	if ctx.Err() == nil { // else the question was cut short
		cg.noteOriginal("")
		cg.alarm(alarmcode.Copied, "")
	}
}

// lookForOriginal is originalAt, with an alarm while that takes longer than expected. It does not give up early: an original that is
// overloaded or suspended takes connections and says nothing, just as some other program at its former address.
func (cg *copyGuard) lookForOriginal(ctx context.Context, expected time.Duration) string {
	found := make(chan string, 1)
	go func() { found <- cg.originalAt(ctx) }()
	select {
	case at := <-found:
		return at
	case <-time.After(expected):
	}
	cg.alarm(alarmcode.Because(alarmcode.Copied, alarmcode.CauseMaybeCopy),
		"something at a former address of this host does not answer, and may be its original: this host waits for up to a minute")
	defer cg.alarm(alarmcode.Copied, "")
	return <-found
}

// copiedFile holds the key of a copy and the address of its original. A new identity makes it void.
func (cg *copyGuard) copiedFile() string { return cg.peersFile + ".copied" }

// seenOriginal returns the address at which an earlier run found the original, if it did.
func (cg *copyGuard) seenOriginal() string {
	if cg.peersFile == "" {
		return ""
	}
	text, err := os.ReadFile(cg.copiedFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cg.log.Warn("cannot tell whether this host was found to be a copy", "err", err)
	}
	if at, ours := strings.CutPrefix(string(text), cg.self.String()+" "); ours {
		return strings.TrimSpace(at)
	}
	return ""
}

// noteOriginal records the address of the original for later runs. An empty address removes the record.
func (cg *copyGuard) noteOriginal(at string) {
	var err error
	switch {
	case cg.peersFile == "":
	case at == "":
		err = os.Remove(cg.copiedFile())
	default:
		err = atomicfile.Write(cg.copiedFile(), []byte(cg.self.String()+" "+at+"\n"), 0o600)
	}
	if err != nil {
		cg.log.Warn("cannot record whether this host is a copy", "err", err)
	}
}

// originalAt returns an address of another agent with this identity. An address that leads back here does not answer: this agent
// accepts nothing yet.
func (cg *copyGuard) originalAt(ctx context.Context) string {
	last, _ := cg.book.Get(cg.self.PeerID())
	here := cg.here()
	found := make([]bool, len(last.Addrs))
	var all sync.WaitGroup
	for i, a := range last.Addrs {
		if peeraddr.Transport(a) == "tcp" && !slices.ContainsFunc(here, a.Equal) {
			all.Go(func() { found[i] = cg.runsAt(ctx, a) })
		}
	}
	all.Wait()
	if i := slices.Index(found, true); i >= 0 {
		return last.Addrs[i].String()
	}
	return ""
}

// runsAt reports whether an agent with this identity answers at an address.
func (cg *copyGuard) runsAt(ctx context.Context, a ma.Multiaddr) bool {
	for range originalTries {
		id, _, err := cg.dialer.FindPeer(ctx, a)
		op, isOp := errors.AsType[*net.OpError](err)
		_, noAddress := errors.AsType[*net.DNSError](err)
		answered := id != "" || err == nil
		nobodyListens := isOp && op.Op == "dial"
		if answered || noAddress || nobodyListens {
			return id == cg.self.PeerID()
		}
		if !pause.For(ctx, time.Second) {
			break
		}
	}
	return false
}
