package lives

import (
	"testing"
	"time"
)

// These stories are about steps and commands that wait for a restart lock. See withStory.

// The first files of the new host are in place, and only their command waits when the write comes.
func TestG17_NewHostRunsItsFirstCommandBeforeItTakesAWrite(t *testing.T) {
	p := programOf("mirror of the role's files", "1,all", "lock check probe")
	withStory(t, []role{{name: "web", size: 2, grows: true, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
		marked, added := h.nodes[1], h.nodes[2]
		h.afflict(maintenance, forever, marked)
		h.pass(time.Second, nil)
		h.afflict(hostJoins, 0, added)
		h.pass(5*time.Second, nil)
		h.write("web/conf", 20*time.Second)
		h.endAll()
		h.requireProgress()
		starts := those(h.book.all(), func(r appRun) bool { return r.app.node == added && r.command == restartCommand })
		if starts[0].has(h.stock[appsPrefix+"/web/conf"]) {
			h.breach("spread", "%v has skipped the first files", starts[0])
		}
	})
}

// A template has one file for the rollout and for the rest of the stopped write. That the rest is held back must not fail the rollout.
func TestG17_RolloutThatRepairsAPartOfATextWaitsForTheLock(t *testing.T) {
	p := programOf("template", "1,all", "check lock rollback")
	p.checkTakes = 1500 * time.Millisecond
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
		h.write("certs/cert=crash web/conf", 20*time.Second)
		h.rollOut("certs/cert", certsPrefix, "all")
	})
}

// A new host refuses its first files: a good certificate from an earlier rollout, and a bad key. It must never load the certificate
// alone, even after a failed rollout of the key. An ordinary write of the key repairs the host.
func TestG17_NewHostDoesNotSplitItsRefusedFirstFiles(t *testing.T) {
	p := programOf("mirror of the shared certificate", "", "lock check probe rollback")
	withStory(t, []role{{name: "web", size: 2, grows: true, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
		h.rollOut("certs/cert certs/key", certsPrefix, "all")
		h.write("certs/key=crash", 30*time.Second)
		h.afflict(hostJoins, 0, h.nodes[2])
		h.pass(30*time.Second, nil)
		d := &deploy{change: h.changeOf("certs/key=afar"), way: "rollout", prefix: certsPrefix, steps: "all", hold: 2 * time.Second, waits: true}
		h.addProbe(d, 0)
		h.perform(d)
		h.pass(30*time.Second, nil)
		if files := h.nodes[2].apps[0].files(); len(files) > 0 {
			t.Errorf("the new host has %v, want an empty directory", files)
		}
		h.rollOut("certs/key", certsPrefix, "all")
		h.writeAndWait("certs/key")
	})
}
