package lives

import (
	"fmt"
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
