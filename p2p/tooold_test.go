package p2p

import (
	"strings"
	"testing"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/p2p/internal/codec"
)

func TestMemberThatIsTooOldIsRefusedAndNamed(t *testing.T) {
	keys, policy := testMembers(t, 2)
	var alarms alarmList
	a := start(t, "a", newFake(keys[0], policy), Options{Alarm: alarms.set})
	message := func() string {
		alarms.mu.Lock()
		defer alarms.mu.Unlock()
		return alarms.now[alarmcode.PeerTooOld]
	}
	old := rawPeer(t, keys[1])
	ignoreStreams(old)
	meet(t, old, a)
	st, err := old.NewStream(t.Context(), a.node.me.id, protoSync)
	if err != nil {
		t.Fatal(err)
	}
	f := codec.NewConn(st, nil)
	if err := f.Write(codec.FrameHello, (&codec.Hello{Network: testNetwork, Format: oldestFormat - 1}).Encode()); err != nil {
		t.Fatal(err)
	}
	if kind, _, _ := f.Read(time.Minute); kind == codec.FrameHello { // the reset of the stream may overtake the refusal
		t.Error("it is greeted")
	}
	eventually(t, func() bool { return strings.Contains(message(), old.ID().String()) }, "no alarm names the member")

	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return message() == "" }, "the alarm outlasts the connection")
}
