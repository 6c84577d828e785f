package lives

import (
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
