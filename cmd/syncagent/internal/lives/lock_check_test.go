package lives

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// wantWaitForCheck requires that a host restarts nothing, says why, and leaves the lock to others.
func (c *cluster) wantWaitForCheck(h *host) {
	c.t.Helper()
	c.wantRestarts()
	c.await("the status names the check", func() bool { return c.says(h.try("status"), "its check fails", "is down", "syncagent mirror confirm") })
	c.await("hosts names the check", func() bool { return c.says(c.depot.try("hosts"), "its check fails") })
	c.await("the lock is free", func() bool { return h.try("get", "/locks/db/"+h.name+"/lock").stdout == "idle" })
}

func (c *cluster) chmod(h *host) {
	file := filepath.Join(h.dir, "files", "conf")
	must(c.t, os.Chmod(file, 0o666))
	c.await("the mode is back", func() bool {
		info, err := os.Stat(file)
		return err == nil && info.Mode() != 0o666
	})
}

func TestG17_UndoneEditWaitsForTheCheck(t *testing.T) {
	for name, form := range map[string]lockForm{
		"rollback":           {asks: true, rollback: true},
		"triggers, services": {asks: true, service: true},
		"no probe":           {asks: true, bare: true},
		"templates":          {asks: true, shared: true, template: true, rollback: true, service: true},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, form, func(c *cluster) {
				c.crash(c.c)
				c.chmod(c.a)
				c.wantWaitForCheck(c.a)
				c.switchOff(c.a)
				c.switchOn(c.a)
				c.wantWaitForCheck(c.a)
				time.Sleep(15 * time.Minute)
				c.wantText(c.a.try("status"), "mirror-overdue")

				c.chmod(c.c) // a member that is down gets its command, and that lets the other one go on
				c.wantRestarts("c", "a")
				c.awaitLoaded("first", c.members...)
				if c.says(c.a.try("status"), "its check fails") {
					c.fail("the status still names the wait")
				}
			})
		})
	}
}

func TestG17_RefillWaitsForTheCheckAndKeepsNoRepairOut(t *testing.T) {
	bothForms(t, lockForm{asks: true, rollback: true}, func(c *cluster) {
		c.crash(c.c)
		c.switchOff(c.a)
		must(c.t, os.RemoveAll(c.target(c.a)))
		c.switchOn(c.a)
		c.await("the file is back", func() bool { return c.file(c.a) == "first" })
		c.wantWaitForCheck(c.a)
		c.write("second")
		c.awaitLoaded("second", c.members...)
		if c.restarts()[0] != "c" {
			c.fail("a member has restarted before the one that was down")
		}
	})
}

func TestG17_MemberThatIsDownGetsItsRepairWithWaves(t *testing.T) {
	bothForms(t, lockForm{asks: true, shared: true, waves: true, rollback: true}, func(c *cluster) {
		for _, h := range c.members { // two of them are not the canary
			c.forget()
			c.crash(h)
			c.write("for " + h.name)
			c.awaitLoaded("for "+h.name, c.members...)
			if c.restarts()[0] != h.name {
				c.fail("a member has restarted before the one that was down")
			}
		}
	})
}

func TestG17_RolloutGoesBackWhileAMemberIsDown(t *testing.T) {
	bothForms(t, lockForm{asks: true, rollback: true}, func(c *cluster) {
		ended := make(chan result)
		go func() {
			ended <- c.depot.try("rollout", "start", "/app", "--from", c.tree("second"), "--steps", "a,b,all", "--hold", "20s")
		}()
		c.awaitLoaded("second", c.a)
		c.crash(c.c)
		c.forget()
		r := <-ended
		c.wantText(r, "taken back", "a has not loaded its files yet: its check fails")
		if r.code != cli.ExitPrecondition || c.file(c.a) != "first" {
			c.fail("the rollout has not gone back")
		}
		c.wantWaitForCheck(c.a)
		c.wantText(c.a.run("mirror", "confirm", c.target(c.a)), "skipping the restart lock")
		c.wantRestarts("a")
		c.awaitLoaded("first", c.a)
	})
}

// The member is up again after an undone edit, and its host keeps the lock only for the rest of the hold.
func TestG17_CheckCountsNoLongerOnceTheMemberIsUp(t *testing.T) {
	bothForms(t, lockForm{asks: true}, func(c *cluster) {
		ended := make(chan result, 1)
		go func() {
			ended <- c.depot.try("rollout", "start", "/app", "--from", c.tree("second"), "--steps", "a,b,all", "--hold", "5m")
		}()
		c.awaitLoaded("second", c.a)
		c.forget()
		c.chmod(c.a)
		c.await("the member is up", func() bool { return strings.Contains(c.read(filepath.Join(c.dir, "log")), "restart a\nwell a") })
		c.crash(c.c)
		c.forget()
		c.depot.try("rollout", "stop", "/app")
		<-ended
		c.wantWaitForCheck(c.a)
	})
}

// The check of a template also judges the way back, so the file itself waits.
func TestG17_RolloutOfATemplateGoesBackWhileAMemberIsDown(t *testing.T) {
	withCluster(t, lockForm{asks: true, rollback: true, shared: true, template: true}, func(c *cluster) {
		ended := make(chan result)
		go func() {
			ended <- c.depot.try("rollout", "start", "/app", "--from", c.tree("second"), "--steps", "a,b,all", "--hold", "20s")
		}()
		c.awaitLoaded("second", c.a)
		c.crash(c.c)
		c.forget()
		r := <-ended
		c.wantText(r, "taken back", "a has not loaded its files yet")
		if c.says(r, "b has not loaded") {
			c.t.Errorf("the host that has refused the change is named too: %v", r)
		}
		c.wantRestarts()
		must(c.t, os.Remove(filepath.Join(c.c.dir, "down")))
		c.awaitLoaded("first", c.members...)
	})
}

func TestG17_ExpirySkipsTheCheckAlsoAfterARestart(t *testing.T) {
	bothForms(t, lockForm{asks: true, rollback: true}, func(c *cluster) {
		c.depot.run("put", "/app/a/token", "secret", "--ttl", "2m")
		c.wantRestarts("a")
		c.forget()
		c.crash(c.c)
		c.switchOff(c.c)
		c.await("the token goes", func() bool { return c.read(filepath.Join(c.target(c.a), "token")) == "" })
		c.switchOff(c.a)
		c.switchOn(c.a)
		c.switchOn(c.c)
		c.wantRestarts("a")

		c.forget()
		c.chmod(c.a)
		c.wantWaitForCheck(c.a)
	})
}

func TestG17_HolderRepeatsWithoutTheCheckUntilItLosesTheLock(t *testing.T) {
	bothForms(t, lockForm{asks: true, bare: true}, func(c *cluster) {
		c.setIll(c.a, true)
		c.depot.run("put", "/app/a/conf", "second")
		c.wantRestarts("a")
		c.newFile("a/picky", "")
		c.crash(c.c)
		c.switchOff(c.a)
		c.forget()
		c.switchOn(c.a)
		c.wantRestarts("a")

		c.switchOff(c.a)
		c.depot.run("rm", "-r", "-y", "/locks/db/a")
		c.forget()
		c.switchOn(c.a)
		c.wantWaitForCheck(c.a)
	})
}

func TestG17_CheckUnderTheLockFindsOnlyTheMirroredFiles(t *testing.T) {
	for name, form := range map[string]lockForm{"mirror": {rollback: true}, "template": {template: true, service: true}} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, form, func(c *cluster) {
				c.newFile("a/files/README", "invalid")
				c.chmod(c.a)
				c.wantRestarts("a")
			})
		})
	}
}
