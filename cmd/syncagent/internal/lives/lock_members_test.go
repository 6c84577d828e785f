package lives

import (
	"fmt"
	"testing"
	"time"
)

// On a slow link, each of them could take the lock before it has received the other's value.
func TestG17_HostsThatRegisterTogetherExcludeEachOther(t *testing.T) {
	withCluster(t, lockForm{rollback: true, latency: 300 * time.Millisecond}, func(c *cluster) {
		for _, h := range c.members {
			c.configure(h, "mirrors")
		}
		c.await("no host takes part", func() bool { return c.depot.try("ls", "/locks/db").stdout == "" })
		both := []*host{c.a, c.b}
		for _, h := range both { // the undo of an edit wants the lock at once
			c.newFile(h.name+"/files/conf", "edited")
			c.newFile(h.name+"/loaded", "edited")
		}
		for _, h := range both {
			c.install(h)
		}
		c.awaitLoaded("first", both...)
	})
}

// admitInvited adds a member with a name as invitations make it. It may deploy, but not read the lock.
func (c *cluster) admitInvited(short string) *host {
	name := short + "-7c6SpsWK4ma9"
	c.editPolicy(func(text string) string { return text + fmt.Sprintf("group @%s\n@%[1]s peer\n@%[1]s /app rw\n", name) })
	return c.admit(name)
}

func TestG17_MarkCountsBelowAShortNameAndStaysHidden(t *testing.T) {
	withCluster(t, lockForm{bare: true}, func(c *cluster) {
		web := c.admitInvited("web")
		c.depot.run("put", "/locks/db/web/lock", "holds") // as a former host of that name has left it
		c.write("second")
		c.awaitLoaded("second", c.members...)

		c.forget()
		c.depot.run("put", "/locks/db/web/maintenance", "yes")
		waited := web.try("put", "/app/a/conf", "third", "--wait", "connected", "--for", "triggered", "--timeout", "30s")
		time.Sleep(20 * time.Minute)
		c.wantRestarts()
		for _, r := range []result{c.a.try("status"), c.depot.try("hosts")} {
			c.wantText(r, web.name+" blocks the restart lock /locks/db", "syncagent rm /locks/db/web/maintenance")
		}
		for _, r := range []result{waited, web.try("hosts"), web.try("hosts", "/app/a/conf"), web.try("hosts", "-o", "json")} {
			c.wantText(r, web.name+" blocks a restart lock: it has been marked")
			if c.says(r, "/locks") || c.says(r, "maintenance") {
				c.t.Errorf("a host that may not read the lock gets %v%s", r, r.stdout)
			}
		}

		c.switchOff(web)
		c.depot.run("acl", "retire", web.name)
		c.awaitLoaded("third", c.a)
	})
}

func TestHolderDoesNotSayThatItWaits(t *testing.T) {
	withCluster(t, lockForm{rollback: true}, func(c *cluster) {
		c.depot.run("put", "/app/a/conf", "second")
		c.await("a restarts", func() bool { return c.loaded(c.a) == "second" })
		if status := c.a.try("status"); c.says(status, "waits") {
			c.t.Errorf("during its probe:\n%s", status.stdout)
		}
	})
}
