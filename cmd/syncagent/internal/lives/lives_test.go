// Package lives tests whole networks against the intent of their operator. Real commands drive real agents, on a network in memory and
// in virtual time, through a seeded life: hosts come and go, and admins change the policy and make mistakes.
//
// The model (model_test.go) is a map of paths and a list of members. It changes only by writes and by what a command printed, so it
// does not share the faults of the rules. After each event (events_test.go, disasters_test.go) the hosts must come to agree with it
// (check_test.go).
//
// law_test.go uses the same machines to test what exit code 0 of each command promises.
//
// The seed fixes the events. Keys and the jitter of agents are random, so a life that failed may need some runs to fail again.
package lives

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"syncagent/acl"
	"syncagent/internal/test/testkit"
	"syncagent/p2p"
	"syncagent/test/member"
)

var (
	count = flag.Int("lives", 1, "number of lives, with seeds from SYNCAGENT_TEST_SEED on")
	steps = flag.Int("lives.steps", 20, "events in each life, at least 10")
	only  = flag.String("law.only", "", "run only the rows of the commands and calls whose names contain this")
	logs  = flag.Bool("lives.log", false, "print the logs of the agents")
)

// TestMain makes what the agents and commands of a process share. It must belong to no bubble of synctest.
func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		os.Exit(runAsProgram())
	}
	for _, name := range []string{"GOGC", "GOMEMLIMIT"} { // else agents tune the collector as if each had the process to itself
		_ = os.Setenv(name, "off") // the runtime has read it already
	}
	debug.SetGCPercent(200) // collections would take a third of the time
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	signal.Stop(signals)
	n, err := p2p.New(p2p.Options{Key: member.KeyOf("first")})
	if err == nil {
		err = n.Close()
	}
	if err != nil {
		panic(err)
	}
	m.Run()
}

func TestLives(t *testing.T) {
	testkit.Slow(t)
	first := testkit.Seed(t)
	for seed := first; seed < first+uint64(*count); seed++ {
		for name, oneFile := range map[string]bool{"host by host": false, "from one file": true} {
			t.Run(fmt.Sprint(seed, " ", name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { newLife(t, seed, oneFile).pass() })
			})
		}
	}
}

// pass lets the whole life happen.
func (l *life) pass() {
	if *steps > len(events) {
		l.kinds = slices.Concat(l.kinds, disasters)
	}
	l.goOn(*steps / 10)
	young := l.weigh()
	l.goOn(*steps - *steps/10)
	for measure, old := range l.weigh() {
		l.t.Logf("%s: %d, and %d after ten times as many events", measure, young[measure], old)
		if old > 10*young[measure] {
			l.t.Errorf("%s: these grow faster than the life", measure)
		}
	}
	l.revokeInFullPolicy()
}

// goOn lets so many events happen, with writes between them. Every kind has its turn before any has another.
func (l *life) goOn(steps int) {
	for steps > 0 {
		if len(l.deck) == 0 {
			l.deck = slices.Clone(l.kinds)
			l.dice.Shuffle(len(l.deck), func(i, j int) { l.deck[i], l.deck[j] = l.deck[j], l.deck[i] })
		}
		e := l.deck[0]
		l.deck = l.deck[1:]
		for len(l.live()) < 3 { // most events need some hosts
			if !l.grow() {
				pick(l, []func() bool{l.join, l.invite})()
			}
		}
		l.write(l.anyLive())
		l.write(l.anyLive())
		l.quiet()
		l.t.Log("---", e.name)
		if e.happen(l) {
			l.quiet()
			l.checkMembers()
			steps--
		}
	}
}

// weigh returns what the past costs, in counts and bytes, by the name of the measure. It also requires that a new host still fills from one
// member, and that the admin can still revoke.
func (l *life) weigh() map[string]int {
	l.t.Log("--- weigh")
	h := l.newHost(core)
	l.admit(h)
	cost := map[string]int{"bytes that a new host receives": int(l.network.Received[h.place].Load()), "blocks that it judges": h.status().Blocks}
	at := l.anyLive(h)
	cost["bytes of the policy"] = len(at.run("acl", "show").stdout)
	for _, member := range l.live() {
		const texts = "policies that a member keeps"
		cost[texts] = max(cost[texts], len(decode[struct{}](l.t, member.run("acl", "log", "-o", "json"))))
	}
	l.write(h)
	l.quiet()
	l.revokeAt(at, h)
	l.quiet()
	l.checkMembers()
	return cost
}

// revokeInFullPolicy ends a life. It requires that invited hosts take no room in the policy: lines for two of them would not fit.
func (l *life) revokeInFullPolicy() {
	l.t.Log("--- full policy")
	at := l.anyLive()
	others := l.where(func(h *host) bool { return h != at && !h.revoked })
	for _, h := range l.where(func(h *host) bool { return h != at }) { // each would parse the long texts
		h.stop()
	}
	text := at.run("acl", "show").stdout
	comment := strings.Repeat("#", acl.MaxText-policyRoom-len(acl.Unsigned([]byte(text))))
	l.sign(at, "acl", "apply", l.edited(at, "@web peer\n", "@web peer\n"+comment+"\n"))
	l.revokeAt(at, pick(l, others))
}
