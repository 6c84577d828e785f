package p2p

import (
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

// scripted is a member that is no agent. It answers frames on its sync streams as a test says, and counts them.
type scripted struct {
	host   host.Host
	answer func(f *codec.Conn, kind byte) error

	mu    sync.Mutex
	came  map[byte]int // frames by kind, greetings left out
	bytes int          // of all frames, theirs and ours
}

// startScripted connects x to an agent.
func startScripted(t *testing.T, to *agent, x *scripted) {
	t.Helper()
	x.clear()
	x.host.SetStreamHandler(protoSync, func(s network.Stream) {
		f := codec.NewConn(s, nil)
		for {
			kind, payload, err := f.Read(time.Minute)
			switch {
			case err != nil:
			case kind == codec.FrameHello:
				err = f.Write(codec.FrameHello, (&codec.Hello{Network: testNetwork, Format: record.LastFormat}).Encode())
			case kind == codec.FramePing:
				err = f.Write(codec.FramePong, append(payload, make([]byte, 8)...))
			default:
				x.note(kind, len(payload))
				err = x.answer(f, kind)
			}
			if err != nil {
				_ = s.Reset()
				return
			}
		}
	})
	meet(t, x.host, to)
}

func (x *scripted) note(kind byte, payload int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if kind > 0 {
		x.came[kind]++
	}
	x.bytes += codec.HeaderSize + payload
}

// say writes a frame and counts its bytes.
func (x *scripted) say(f *codec.Conn, kind byte, payload []byte) error {
	x.note(0, len(payload))
	return f.Write(kind, payload)
}

func (x *scripted) clear() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.came, x.bytes = map[byte]int{}, 0
}

func (x *scripted) counts() (came map[byte]int, bytes int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.came), x.bytes
}
