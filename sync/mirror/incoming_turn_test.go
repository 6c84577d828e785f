package mirror

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/trigger"
)

// behindClosedGate runs a test on a mirror with waves, whose token expires in a minute. Its command refuses the token "bad".
func behindClosedGate(t *testing.T, test func(*deployBench)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &deployBench{bench: newBench(t)}
		b.source = &receivingSource{fakeSource: b.src}
		b.opt.NoWatch = true
		b.opt.Waves = []string{"1", "all"}
		b.opt.Trial = []string{"reload"}
		b.src.write(put("/p/page", "1"), put("/p/1.js", "x"), token("1", time.Minute))
		var err error
		b.m, err = New(b.source, b.opt)
		must(t, err)
		b.m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result {
			if b.text("token") == "bad" {
				return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
			}
			return trigger.Result{}
		}
		b.start(b.m)
		b.after(0, "ok 1.js=x page=1 token=1")
		test(b)
	})
}

func token(text string, ttl time.Duration) op {
	return put("/p/token", text).until(time.Now().Add(ttl))
}

// decide answers the change that waits at the gate.
func (b *deployBench) decide(turn Turn) {
	synctest.Wait()
	decideWaiting(b.m, turn)
}

func TestChangeNeedsANewTurnAfterWaitingForRoom(t *testing.T) {
	for name, giveTurn := range map[string]func(*deployBench){
		"decided":  func(b *deployBench) { b.decide(Turn{Take: true}) },
		"released": func(b *deployBench) { b.m.Decide(Decision{Change: Ruling{Released: b.m.Snapshot().Waiting()}}) },
	} {
		t.Run(name, func(t *testing.T) {
			behindClosedGate(t, func(b *deployBench) {
				b.deploy(Incoming{NoRoom: true})
				synctest.Wait()
				giveTurn(b)
				b.after(time.Second, "held 1.js=x page=1 token=1")
				b.source.expect(Incoming{Path: "/p/2.js", Version: record.Version{HLC: 1}})
				b.after(10*time.Second, "syncing 1.js=x page=1 token=1")
				b.decide(Turn{Held: true, Why: holdup.Reason{Kind: holdup.WaitOther, Cause: "web2 has refused it meanwhile"}})
				b.after(time.Second, "held 1.js=x page=1 token=1")
			})
		})
	}
}

func TestSuccessorWaitsForNoLargeFile(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.src.write(token("1", time.Minute))
		b.after(0, "ok 1.js=x page=1 token=1")
		b.deploy(Incoming{})
		b.src.write(token("2", time.Minute))
		b.after(0, "syncing 1.js=x page=1 token=2")
		b.deploy(Incoming{NoRoom: true})
		b.src.write(put("/p/token", "lasting"), put("/p/key", "x"))
		b.src.write(put("/p/new", "x").until(time.Now().Add(time.Hour)))
		b.after(2*time.Minute, "held 1.js=x key=x page=1 token=lasting")
		b.src.write(put("/p/token", "next"))
		b.after(0, "held 1.js=x key=x page=1 token=lasting")
	})
}

func TestSuccessorWaitsForItsTurn(t *testing.T) {
	behindClosedGate(t, func(b *deployBench) {
		b.deploy(Incoming{NoRoom: true})
		b.src.write(token("2", time.Hour))
		b.after(time.Second, "held 1.js=x page=1 token=1")
		b.after(time.Minute, "held 1.js=x page=1")
		b.decide(Turn{Take: true})
		b.after(0, "held 1.js=x page=1 token=2")
		if p, _ := b.m.Progress("/p/token"); p.Verdict.Result != progress.ResultPassed || !p.Verdict.InTurn {
			b.t.Errorf("other hosts cannot follow: %+v", p)
		}
	})
}

func TestSuccessorCanBeRefused(t *testing.T) {
	behindClosedGate(t, func(b *deployBench) {
		b.deploy(Incoming{NoRoom: true})
		b.src.write(token("bad", time.Hour))
		b.decide(Turn{Take: true})
		b.after(time.Second, "held 1.js=x page=1 token=1")
		b.after(time.Minute, "held 1.js=x page=1")
		if p, _ := b.m.Progress("/p/token"); p.Next.Result != progress.ResultRefused {
			b.t.Errorf("other hosts are not stopped: %+v", p)
		}
		b.src.write(token("2", time.Hour))
		b.decide(Turn{Take: true})
		b.after(0, "held 1.js=x page=1 token=2")
	})
}

func TestSuccessorPassesAStoppedChangeThatLacksRoom(t *testing.T) {
	behindClosedGate(t, func(b *deployBench) {
		b.deploy(Incoming{NoRoom: true})
		b.decide(Turn{Held: true, Why: holdup.Reason{Kind: holdup.WaitOther, Cause: "web2 has refused it"}})
		b.after(0, "held 1.js=x page=1 token=1")
		b.src.write(token("2", time.Hour))
		b.after(0, "held 1.js=x page=1 token=1")
		b.m.Decide(Decision{Aside: Ruling{About: b.m.Snapshot().Aside(), Turn: Turn{Take: true}}})
		b.after(0, "held 1.js=x page=1 token=2")
	})
}

func TestSuccessorInARolloutIsJudgedWithoutRoom(t *testing.T) {
	behindClosedGate(t, func(b *deployBench) {
		b.deploy(Incoming{NoRoom: true})
		b.src.writeFor(Rollout, token("bad", time.Hour))
		b.after(time.Second, "held 1.js=x page=1 token=1")
		if p, _ := b.m.Progress("/p/token"); p.Fault.IsZero() || p.Kind == progress.FaultNoRoom {
			b.t.Errorf("the rollout does not learn of the refusal: %+v", p)
		}
		b.src.writeFor(Rollout, token("2", time.Hour))
		b.after(time.Second, "held 1.js=x page=1 token=2")
	})
}
