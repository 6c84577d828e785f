package restartlock

import (
	"strings"
	"testing"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
)

func TestG17_Decide(t *testing.T) {
	older, ask, newer := record.Version{HLC: 1}, record.Version{HLC: 2}, record.Version{HLC: 3}
	idle, asks, holds := Value{Phase: Idle}, Value{Phase: Asks}, Value{Phase: Holds}
	forced := func(v Value) Value { return Value{Phase: v.Phase, Forced: true} }
	wants := func(shown Value) Own { return Own{Shown: shown, Version: ask, Wants: true, Forced: shown.Forced} }
	level := func(v Value, version record.Version) Host {
		return Host{Value: v, Version: version, Answer: &Answer{Asker: ask, Own: version}}
	}
	doubted := func(d Doubt) Host {
		h := level(idle, older)
		h.Doubt = d
		return h
	}
	for _, c := range []struct {
		name  string
		own   Own
		other Host
		next  Value
		cause Cause
	}{
		{"nothing to do", Own{Shown: holds, Version: ask}, level(idle, older), idle, NoCause},
		{"a holder waits for nobody", Own{Holds: true}, Host{}, holds, NoCause},
		{"it asks first", wants(idle), level(idle, older), asks, NoCause},
		{"all have its request", wants(asks), level(idle, older), holds, NoCause},
		{"a request that it has not written", Own{Shown: asks, Wants: true}, Host{Answer: &Answer{}}, asks, NoCause},
		{"a restored value is no lock", wants(holds), level(idle, older), asks, NoCause},
		{"a host lacks the request", wants(asks), Host{Version: older, Answer: &Answer{Asker: older, Own: older}}, asks, Behind},
		{"a value is on its way", wants(asks), Host{Version: older, Answer: &Answer{Asker: ask, Own: newer}}, asks, Behind},
		{"it writes nothing while a host is off", wants(idle), Host{}, idle, Silent},
		{"it keeps its request for a slow host", wants(asks), Host{}, asks, Silent},
		{"a holder", wants(asks), level(holds, older), idle, Holding},
		{"a silent holder", wants(idle), Host{Value: holds}, idle, Holding},
		{"an earlier request", wants(asks), level(asks, older), idle, Ahead},
		{"a later request", wants(asks), level(asks, newer), asks, Rival},
		{"it does not push in", wants(idle), level(asks, newer), idle, Ahead},
		{"a forced run has failed", wants(asks), level(forced(idle), older), idle, Unproven},
		{"two forced runs have failed", wants(forced(asks)), level(forced(idle), older), forced(holds), NoCause},
		{"a host that is down comes first", wants(forced(asks)), level(asks, older), forced(asks), Rival},
		{"void", wants(asks), doubted(Void), idle, Doubtful},
		{"overwritten", wants(asks), doubted(Overwritten), idle, Doubtful},
		{"maintenance", wants(asks), doubted(Marked), idle, Doubtful},
	} {
		next, blocker := Decide(c.own, []Host{level(idle, older), c.other})
		if next != c.next || blocker.Cause != c.cause {
			t.Errorf("%s: %q, cause %d; want %q, cause %d", c.name, next, blocker.Cause, c.next, c.cause)
		}
	}
}

// Hosts of different releases read these texts.
func TestValuesAsStored(t *testing.T) {
	for text, v := range map[string]Value{"idle": {}, "asks": {Phase: Asks}, "holds": {Phase: Holds}, "idle forced": {Forced: true}} {
		if v.String() != text || Parse(text) != v {
			t.Errorf("%+v is %q, and %q is %+v", v, v, text, Parse(text))
		}
	}
	for _, text := range []string{"", "idle\n", "later"} {
		if Parse(text).Phase != Holds {
			t.Errorf("%q does not block", text)
		}
	}
}

func TestExplainNamesHostTimeAndRemedy(t *testing.T) {
	at := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	for remedy, b := range map[string]Blocker{
		"start it, or if it is gone for good: syncagent rm -r /locks/db/web2":     {Host{SilentSince: at}, Silent},
		"does not answer; if it is gone for good: syncagent rm -r /locks/db/web2": {Host{Since: at}, Holding},
		"`syncagent status` there":               {Host{Since: at, Answer: &Answer{}}, Holding},
		"syncagent rm '/locks/db/web2/new disk'": {Host{Since: at, Doubt: Marked, Mark: "/locks/db/web2/new disk"}, Doubtful},
	} {
		b.Host.Name = "web2"
		text := b.Explain("/locks/db").String()
		if !strings.HasPrefix(text, "web2 ") || !strings.Contains(text, "2030-01-02T03:04:05Z") || !strings.Contains(text, remedy) {
			t.Errorf("%q lacks the host, the time or %q", text, remedy)
		}
	}
}

func TestNarrowLeavesHostAndCauseButNoPath(t *testing.T) {
	const prefix, more = "/locks/hidden", "; `syncagent status` on the waiting host shows more"
	marked := Blocker{Host{Name: "web2", Doubt: Marked, Mark: prefix + "/web2/hidden mark"}, Doubtful}.Explain(prefix)
	for why, want := range map[holdup.Reason]string{
		marked:         "web2 blocks a restart lock: it has been marked as down since 0001-01-01T00:00:00Z" + more,
		Asking(prefix): "this host asks for a restart lock: the other hosts have yet to answer" + more,
		Hindered(prefix, "it has no rules", "add "+prefix+" read"): "this host cannot take a restart lock: it has no rules" + more,
		{Kind: holdup.WaitLock}: "it waits for a restart lock",
	} {
		got := why.Narrow(func(string) bool { return false })
		if got.String() != want || got.V010() != want || got.Lock+got.Remedy != "" {
			t.Errorf("%q became %#v, want %q", why, got, want)
		}
	}
	if got := marked.Narrow(func(asked string) bool { return asked == prefix }); got != marked {
		t.Errorf("a reader of the prefix got %q", got)
	}
}
