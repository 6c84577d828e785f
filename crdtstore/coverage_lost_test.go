package crdtstore

import (
	"testing"
	"time"
)

func TestG15_LostValueOfARetiredHostFailsNoBackup(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	for range 3 {
		a.put("/p/beat", "up")
	}
	b.takeBlocks(a)
	want := func(when string, lacking, lost int64) {
		t.Helper()
		if got := readBackup(t, backupOf(t, b, "b")).Head.Coverage; got.Lacking != lacking || got.Lost != lost {
			t.Errorf("%s: %+v", when, got)
		}
		if got := b.gaps(GapQuery{Prefixes: []string{"/p"}}); got != (Gaps{NotArrived: lacking, Lost: lost}) {
			t.Errorf("%s: %+v", when, got)
		}
	}
	n.after(time.Hour, b)
	b.apply(n.policy(hosts, "* peer", "* / rw", "retired "+a.self.String()+" "+b.AgentTime().UTC().Format(time.RFC3339)))
	want("while c may have it", 1, 0)
	b.fetch(c)
	n.after(2*time.Minute, b)
	want("when it is given up", 0, 1)
	b.stop()
	b = n.start("b", b.disk)
	want("after a restart", 0, 1)
	b.apply(n.policy(hosts, "* peer", "* / rw"))
	want("when its author is back", 1, 0)
	b.put("/p/beat", "again")
	want("after another write", 0, 0)
}
