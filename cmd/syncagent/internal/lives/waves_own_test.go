package lives

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// Each member has its own file, and may not read those of the others.
func TestG14_OwnFilesOfOneWriteGoInWaves(t *testing.T) {
	bothForms(t, lockForm{waves: true, rollback: true, unlocked: true}, func(c *cluster) {
		c.editPolicy(func(rules string) string { return strings.ReplaceAll(rules, " /app read", " /app/{self} read") })
		tried := func() []string { return slices.Compact(c.restarts()) }

		c.write("fails")
		time.Sleep(10 * time.Minute)
		if len(tried()) != 1 {
			c.fail("a bad write has not stopped at the first host")
		}
		canary := tried()[0]

		c.forget()
		c.depot.run("put", "/app/"+canary+"/conf", "repaired")
		time.Sleep(10 * time.Minute)
		if len(tried()) != 2 || tried()[0] != canary {
			c.fail("the repair of one host must let exactly one more try its part")
		}

		c.write("second")
		c.awaitLoaded("second", c.members...)
		for _, h := range c.members {
			c.forget()
			c.depot.run("put", "/app/"+h.name+"/conf", "alone")
			c.awaitLoaded("alone", h)
			c.wantRestarts(h.name)
		}
	})
}

// Each member has its own files, and those of the others as their standby.
func TestG14_OwnFileThatOthersMirrorTooGoesInWaves(t *testing.T) {
	withCluster(t, lockForm{waves: true, rollback: true, unlocked: true}, func(c *cluster) {
		for _, h := range c.members {
			var entries []string
			for _, of := range c.members {
				entries = append(entries, fmt.Sprintf(`prefix: /app/%s, dir: %s/of-%[1]s, waves: [1, all], rollback: true, `+
					`on_change: 'cd $SYNCAGENT_DIR; ! grep -q fails conf || { echo restart %[3]s >>../../log; false; }'`, of.name, h.dir, h.name))
			}
			c.configure(h, "mirrors", entries...)
		}
		time.Sleep(time.Minute)
		for _, h := range c.members {
			c.forget()
			c.depot.run("put", "/app/"+h.name+"/conf", "fails")
			time.Sleep(3 * time.Minute)
			if len(slices.Compact(c.restarts())) != 1 {
				c.fail("the bad file of " + h.name + " has not stopped at the first host")
			}
		}
	})
}

// The stopped write has one more file for the canary, and the next write replaces all that the others have of it. They have run neither.
func TestG14_CanaryWithOneMoreFileStopsTheNextWriteToo(t *testing.T) {
	t.Parallel()
	for name, shared := range map[string]bool{"own files": false, "shared files": true} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, lockForm{waves: true, rollback: true, unlocked: true, shared: shared}, func(c *cluster) {
				c.write("second")
				c.awaitLoaded("second", c.members...)
				first := slices.IndexFunc(c.members, func(h *host) bool { return h.name == c.restarts()[0] })
				canary, others := c.members[first], slices.Delete(slices.Clone(c.members), first, first+1)
				extra, want := canary.name+"/extra", []string{canary.name}
				if shared {
					c.configure(canary, "mirrors", fmt.Sprintf(`prefix: /app, dir: %s/wide, waves: [1, +1], rollback: true, `+
						`on_change: '! grep -rq fails $SYNCAGENT_DIR'`, canary.dir))
					time.Sleep(time.Minute)
					extra, want = "extra", nil
				} else {
					c.editPolicy(func(rules string) string { return strings.ReplaceAll(rules, " /app read", " /app/{self} read") })
				}
				c.forget()
				file := c.newFile("tree/"+extra, "good")
				c.write("fails")
				c.wantRestarts(want...)
				must(t, os.Remove(file))
				c.write("fails again")
				c.wantRestarts(want...)
				c.write("third")
				c.awaitLoaded("third", others...)

				// A bad file that was written for the canary alone keeps nothing from the others.
				c.depot.run("put", "/app/"+extra, "invalid, and fails")
				time.Sleep(time.Minute)
				c.write("fourth")
				c.awaitLoaded("fourth", others...)
			})
		})
	}
}
