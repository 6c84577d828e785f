package lives

import (
	"strings"
	"testing"
	"time"
)

func TestG16_EraseNamesAMirrorThatWaitsForItsLock(t *testing.T) {
	bothForms(t, lockForm{shared: true}, func(c *cluster) {
		c.switchOff(c.c)
		c.depot.run("put", "/app/all/conf", "second")
		time.Sleep(time.Minute)
		r := c.depot.try("erase", "/app/all/conf", "-y", "--timeout", "20s")
		c.wantText(r, "waits for its restart lock, and still has an old version of /app/all/conf")
		if strings.Contains(r.stdout+r.stderr, "/locks/db") {
			c.fail("erase names the prefix of the lock, which its caller may have no right to read")
		}
	})
}
