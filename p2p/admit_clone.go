package p2p

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/alarmcode"
	"syncagent/internal/atomicfile"
	"syncagent/internal/pause"
	"syncagent/internal/peeraddr"
)

// A copied host has the identity, the data and the known addresses of its original. Together with the original it would write into
// the same network: a test in a copy of production would change production. So an agent that has moved first asks at its last
// addresses whether an agent with its identity runs there. Once it has found one, it connects to nobody until an operator
// resumes it: the original may be off for only a moment, and the copy may have taken writes meanwhile.

// AlarmCopied says that the host from which this one was copied has been seen running.
const AlarmCopied = "copied"

const (
	silenceAlarm  = 8 * time.Second // at a former address that takes connections; after that, an alarm says why this host still waits
	originalTries = 3               // at an address that takes connections: a busy original may not answer on the first one
)

// waitWhileCloned blocks if another agent with this identity answers at this host's previous addresses, or did so before. Each Resume
// asks there again, and ends the wait if nobody answers.
func (ad *admission) waitWhileCloned(ctx context.Context) {
	at := ad.seenOriginal()
	if at == "" {
		at = ad.lookForOriginal(ctx, silenceAlarm)
	}
	if at == "" {
		return
	}
	for at != "" {
		ad.noteOriginal(at)
		ad.n.o.Alarm(alarmcode.Copied, "an agent with the same identity was seen at "+at+": this host is a copy, and stays disconnected")
		if !ad.resumed.Wait(ctx) {
			return
		}
		at = ad.originalAt(ctx)
	}
	if ctx.Err() == nil { // else the question was cut short
		ad.noteOriginal("")
		ad.n.o.Alarm(alarmcode.Copied, "")
	}
}

// lookForOriginal is originalAt, with an alarm while that takes longer than expected. It does not give up early: an original that is
// overloaded or suspended takes connections and says nothing, just as some other program at its former address.
func (ad *admission) lookForOriginal(ctx context.Context, expected time.Duration) string {
	found := make(chan string, 1)
	go func() { found <- ad.originalAt(ctx) }()
	select {
	case at := <-found:
		return at
	case <-time.After(expected):
	}
	ad.n.o.Alarm(alarmcode.Copied, "something at a former address of this host does not answer, and may be its original: this host waits for up to a minute")
	defer ad.n.o.Alarm(alarmcode.Copied, "")
	return <-found
}

// copiedFile holds the key of a copy and the address of its original. A new identity makes it void.
func (ad *admission) copiedFile() string { return ad.n.o.PeersFile + ".copied" }

// seenOriginal returns the address at which an earlier run found the original, if it did.
func (ad *admission) seenOriginal() string {
	if ad.n.o.PeersFile == "" {
		return ""
	}
	text, err := os.ReadFile(ad.copiedFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		ad.n.log.Warn("cannot tell whether this host was found to be a copy", "err", err)
	}
	if at, ours := strings.CutPrefix(string(text), ad.n.self.String()+" "); ours {
		return strings.TrimSpace(at)
	}
	return ""
}

// noteOriginal records the address of the original for later runs. An empty address removes the record.
func (ad *admission) noteOriginal(at string) {
	var err error
	switch {
	case ad.n.o.PeersFile == "":
	case at == "":
		err = os.Remove(ad.copiedFile())
	default:
		err = atomicfile.Write(ad.copiedFile(), []byte(ad.n.self.String()+" "+at+"\n"), 0o600)
	}
	if err != nil {
		ad.n.log.Warn("cannot record whether this host is a copy", "err", err)
	}
}

// originalAt returns an address of another agent with this identity. An address that leads back here does not answer: this agent
// accepts nothing yet.
func (ad *admission) originalAt(ctx context.Context) string {
	last, _ := ad.n.book.Get(ad.n.self.PeerID())
	here := ad.n.addrs.detected()
	found := make([]bool, len(last.Addrs))
	var all sync.WaitGroup
	for i, a := range last.Addrs {
		if peeraddr.Transport(a) == "tcp" && !slices.ContainsFunc(here, a.Equal) {
			all.Go(func() { found[i] = ad.runsAt(ctx, a) })
		}
	}
	all.Wait()
	if i := slices.Index(found, true); i >= 0 {
		return last.Addrs[i].String()
	}
	return ""
}

// runsAt reports whether an agent with this identity answers at an address.
func (ad *admission) runsAt(ctx context.Context, a ma.Multiaddr) bool {
	for range originalTries {
		id, _, err := ad.n.dialer.FindPeer(ctx, a)
		dial, ok := errors.AsType[*net.OpError](err)
		_, noAddress := errors.AsType[*net.DNSError](err)
		if id != "" || err == nil || noAddress || ok && dial.Op == "dial" { // in the last case nobody takes connections there
			return id == ad.n.self.PeerID()
		}
		if !pause.For(ctx, time.Second) {
			break
		}
	}
	return false
}
