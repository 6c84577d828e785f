package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

func TestG17_OneMemberAtATime(t *testing.T) {
	for name, form := range map[string]lockForm{
		"own files":           {rollback: true},
		"own files, services": {service: true},
		"waves, services":     {shared: true, waves: true, rollback: true, service: true},
		"templates":           {shared: true, template: true},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, form, func(c *cluster) {
				c.write("second")
				c.await("two members restart", func() bool { return len(c.restarts()) == 2 })
				c.write("third")
				c.awaitLoaded("third", c.members...)

				before := c.depot.run("ls", "/locks", "-o", "json").stdout
				c.forget()
				c.switchOff(c.a)
				c.switchOn(c.a)
				c.wantRestarts()
				if after := c.depot.run("ls", "/locks", "-o", "json").stdout; after != before {
					c.t.Errorf("an idle lock has written:\n%s\n%s", before, after)
				}
			})
		})
	}
}

func TestG17_ChangeWaitsForAMemberThatIsOff(t *testing.T) {
	bothForms(t, lockForm{shared: true, waves: true, rollback: true}, func(c *cluster) {
		last := slices.MaxFunc(c.members, func(a, b *host) int { return strings.Compare(a.key, b.key) })
		c.switchOff(last)
		time.Sleep(time.Minute)
		names := []string{last.name + " blocks the restart lock /locks/db: it has not answered since", "syncagent rm -r /locks/db/" + last.name, "syncagent mirror confirm"}
		others := slices.DeleteFunc(slices.Clone(c.members), func(h *host) bool { return h == last })
		waited := c.depot.try("put", "/app/all/conf", "second", "--wait", "connected", "--for", "triggered", "--timeout", "30s")
		c.wantText(waited, names...)
		c.wantText(c.depot.try("hosts"), names...)
		time.Sleep(20 * time.Minute)
		c.wantRestarts()
		status := others[0].try("status")
		status.stdout += others[1].try("status").stdout
		c.wantText(status, append(names, "mirror-overdue")...)
		if waited.code != cli.ExitReplicas || c.file(others[0]) != "first" || c.file(others[1]) != "first" {
			c.fail("the change has not waited with the old files")
		}
		c.switchOn(last)
		c.awaitLoaded("second", c.members...)
	})
}

func TestG17_FailingHolderKeepsTheLockAndGoesFirst(t *testing.T) {
	bothForms(t, lockForm{shared: true, waves: true, bare: true}, func(c *cluster) {
		for round, h := range c.members { // at least two of them are not the canary
			c.setIll(h, true)
			text := fmt.Sprint("second", round)
			c.depot.run("put", "/app/all/conf", text)
			c.await("it fails", func() bool { return c.loaded(h) == text })
			c.switchOff(h)
			c.switchOn(h)
			c.forget()
			c.wantRestarts(h.name)
			c.wantText(h.try("status"), "this host has held the restart lock /locks/db since")

			repair := fmt.Sprint("repair", round)
			c.depot.run("put", "/app/all/conf", repair)
			c.await("it gets the repair", func() bool { return c.loaded(h) == repair })
			c.wantRestarts(h.name)
			c.setIll(h, false)
			c.depot.run("put", "/app/all/conf", repair+".")
			c.awaitLoaded(repair+".", c.members...)
		}
	})
}

func TestG17_LockLastsUntilTheProbePassesWithRestoredFiles(t *testing.T) {
	bothForms(t, lockForm{rollback: true}, func(c *cluster) {
		c.depot.run("put", "/app/a/conf", "fails")
		c.await("a is rolled back", func() bool { return len(c.restarts()) == 2 })
		c.setIll(c.a, true)
		c.depot.run("put", "/app/b/conf", "second")
		c.wantRestarts("a")
		c.wantText(c.b.try("status"), "a blocks the restart lock /locks/db: it has held it since")
		c.forget() // after the hold, one success of the probe is enough
		c.setIll(c.a, false)
		c.awaitLoaded("second", c.b)
	})
}

func TestG17_RolloutAndItsWayBack(t *testing.T) {
	bothForms(t, lockForm{rollback: true}, func(c *cluster) {
		tree := c.tree("second")
		must(c.t, os.WriteFile(filepath.Join(tree, "c", "conf"), []byte("sick"), 0o644))
		c.wantText(c.depot.try("rollout", "start", "/app", "--from", tree, "--steps", "2,all", "--hold", "1s"), "taken back")
		c.awaitLoaded("first", c.members...)

		c.forget()
		c.switchOff(c.c)
		stuck := make(chan result)
		go func() {
			stuck <- c.depot.try("rollout", "start", "/app", "--from", c.tree("third"), "--steps", "a,all", "--step-timeout", "2m")
		}()
		time.Sleep(time.Minute)
		if c.file(c.a) != "first" {
			c.fail("the step has changed the file without the lock")
		}
		c.wantText(<-stuck, "took longer than 2m", "c blocks the restart lock /locks/db: it has not answered")
		c.switchOn(c.c)
		c.wantRestarts()
	})
}

func TestG17_FailingHolderIsTheFirstNumberedStep(t *testing.T) {
	withCluster(t, lockForm{bare: true}, func(c *cluster) {
		c.depot.run("put", "/app/c/conf", "fails")
		c.wantRestarts("c")
		r := c.depot.run("rollout", "start", "/app", "--from", c.tree("second"), "--steps", "1,2,all", "--hold", "1s")
		c.wantText(r, "step 1 of 3 (1): c")
	})
}

func TestG17_ExpiredFileGoesWhileItsCommandWaits(t *testing.T) {
	bothForms(t, lockForm{rollback: true}, func(c *cluster) {
		c.depot.run("put", "/app/a/token", "secret", "--ttl", "2m")
		c.wantRestarts("a")
		c.forget()
		c.switchOff(c.c)
		c.await("the token goes", func() bool { return c.read(filepath.Join(c.target(c.a), "token")) == "" })
		c.wantRestarts()
		c.switchOn(c.c)
		c.wantRestarts("a")
	})
}

// The check may fail only because another member is down, which the same write repairs.
func TestG17_RetryWaitsWithItsOldFilesAndStopsNobody(t *testing.T) {
	withCluster(t, lockForm{shared: true}, func(c *cluster) {
		config := c.read(c.a.config())
		picky := strings.Replace(config, "check: '", "check: '[ -e "+c.a.dir+"/agrees ] && ", 1)
		must(c.t, os.WriteFile(c.a.config(), []byte(picky), 0o600))
		c.a.run("reload")
		c.depot.run("put", "/locks/db/a/first", "so that a asks first")
		c.write("second")
		c.await("a refuses", func() bool { return strings.Contains(c.a.try("status").stdout, "check refused") })
		c.depot.run("rm", "/locks/db/a/first")
		c.awaitLoaded("second", c.b, c.c)
		c.switchOff(c.c)
		c.forget()
		c.newFile("a/agrees", "")
		time.Sleep(2 * time.Minute)
		c.wantRestarts()
		if c.file(c.a) != "first" {
			c.fail("the retry has changed the file without the lock")
		}
		c.switchOn(c.c)
		c.awaitLoaded("second", c.a)
	})
}

func TestG17_MirrorsOfAHostShareItsLock(t *testing.T) {
	withCluster(t, lockForm{bare: true}, func(c *cluster) {
		c.configure(c.a, "templates", fmt.Sprintf("source: %s, destination: %s/cure/file, restart_lock: /locks/db, on_change: 'rm -f %[2]s/ill'",
			c.newFile("cure", `{{keyOrDefault "/app/cure" "none"}}`), c.a.dir))
		time.Sleep(time.Minute)
		c.setIll(c.a, true)
		c.depot.run("put", "/app/a/conf", "second")
		c.wantRestarts("a")
		c.depot.run("put", "/app/b/conf", "second")
		c.wantRestarts("a")
		c.depot.run("put", "/app/cure", "there")
		c.awaitLoaded("second", c.a, c.b)
	})
}

func TestG17_NoCommandOfAnotherMirrorStartsDuringAProbe(t *testing.T) {
	bothForms(t, lockForm{rollback: true}, func(c *cluster) {
		c.depot.run("put", "/app/more/a", "first")
		c.configure(c.a, "templates", fmt.Sprintf("source: %s, destination: %s/more/file, restart_lock: /locks/db, on_change: 'cd %[2]s; echo more a >>../log'",
			c.newFile("more", `{{range ls "/app/more"}}{{.Value}}{{end}}`), c.a.dir))
		time.Sleep(time.Minute)
		probesAfterIt := func(write func()) int {
			c.forget()
			write()
			time.Sleep(time.Minute)
			_, after, ran := strings.Cut(c.read(filepath.Join(c.dir, "log")), "more a\n")
			if !ran {
				c.fail("the second command has not run")
			}
			return strings.Count(after, "well a")
		}
		if probesAfterIt(func() {
			c.depot.run("put", "/app/a/conf", "second")
			c.await("a restarts", func() bool { return c.loaded(c.a) == "second" })
			c.depot.run("put", "/app/more/a", "second")
		}) > 0 {
			c.fail("a command for another write has run during the probe")
		}
		c.depot.run("put", "/app/more/old", "old")
		time.Sleep(time.Minute)
		if probesAfterIt(func() {
			rest := filepath.Join(c.dir, "rest")
			must(c.t, os.MkdirAll(rest, 0o755))
			must(c.t, os.Chmod(c.newFile("rest/a", "second"), 0o644))
			c.depot.run("put", "/app/a/conf", "beside a rollout")
			c.await("a restarts", func() bool { return c.loaded(c.a) == "beside a rollout" })
			c.depot.run("rollout", "start", "/app/more", "--from", rest, "--delete", "--hold", "1s")
		}) > 0 {
			c.fail("a command for the removal by a rollout has run during the probe")
		}
		for _, op := range []string{`"op":"put","value":"third"`, `"op":"delete"`} {
			batch := fmt.Sprintf(`{"op":"put","path":"/app/a/conf","value":"for %d"}`+"\n"+`{%s,"path":"/app/more/a"}`, len(op), op)
			if probesAfterIt(func() { c.depot.run("batch", c.newFile("batch", batch)) }) < wellFor {
				c.fail("a part of the same write has waited for the probe")
			}
		}
	})
}

func TestConfirmSkipsTheLockOnce(t *testing.T) {
	bothForms(t, lockForm{rollback: true}, func(c *cluster) {
		c.switchOff(c.c)
		confirm := func(text string) {
			c.forget()
			c.depot.run("put", "/app/a/conf", text)
			c.wantRestarts()
			c.wantText(c.a.run("mirror", "confirm", c.target(c.a)), "skipping the restart lock")
		}
		confirm("second")
		c.wantRestarts("a")
		confirm("invalid")
		c.wantRestarts()
		confirm("fails")
		c.wantRestarts("a")
		if c.file(c.a) != "second" || c.loaded(c.a) != "second" {
			c.fail("the change has lost its check or its rollback")
		}

		c.forget()
		c.editPolicy(func(text string) string { return text + "@a /app write\n" })
		c.depot.run("put", "/app/a/conf", "third")
		c.wantRestarts()
		c.wantText(c.a.run("mirror", "confirm", c.target(c.a), "--all-hosts"), "still wait for the restart lock")
		c.wantRestarts()
		c.switchOn(c.c)
		c.awaitLoaded("third", c.a)
	})
}

func TestForcedMembersThatFailBlockOnlyHealthyOnes(t *testing.T) {
	withCluster(t, lockForm{bare: true}, func(c *cluster) {
		c.depot.run("put", "/locks/db/c/maintenance", "x")
		for _, h := range []*host{c.a, c.b} {
			c.setIll(h, true)
			c.depot.run("put", "/app/"+h.name+"/conf", "second")
			time.Sleep(10 * time.Second)
			c.wantText(h.try("status"), "syncagent rm /locks/db/c/maintenance")
			h.run("mirror", "confirm", c.target(h))
		}
		time.Sleep(time.Second)
		c.depot.run("put", "/app/c/conf", "second")
		time.Sleep(time.Minute)
		if !slices.Equal(c.restarts(), []string{"a", "b"}) {
			c.fail("want one run on each confirmed host, and none on c")
		}
		c.setIll(c.a, false)
		c.setIll(c.b, false)
		c.depot.run("rm", "/locks/db/c/maintenance")
		c.awaitLoaded("second", c.members...)
	})
}

func TestHostStopsCountingForTheLock(t *testing.T) {
	for name, remove := range map[string]func(*cluster){
		"rm":     func(c *cluster) { c.switchOff(c.c); c.depot.run("rm", "-r", "-y", "/locks/db/c") },
		"retire": func(c *cluster) { c.switchOff(c.c); c.depot.run("acl", "retire", "c") },
		"revoke": func(c *cluster) { c.switchOff(c.c); c.depot.try("acl", "revoke", "c", "--keep-all") },
		"leave":  func(c *cluster) { c.c.run("leave"); time.Sleep(time.Minute); c.switchOff(c.c) },
		"no mirror": func(c *cluster) {
			c.configure(c.c, "mirrors")
			time.Sleep(10 * time.Second)
			c.switchOff(c.c)
		},
		"replace": func(c *cluster) {
			c.switchOff(c.c)
			key := decode[identity](c.t, c.depot.run("id", "new", "c", "--out", filepath.Join(c.dir, "key"), "-o", "json"))[0].Key
			c.depot.run("acl", "admit", "identity c "+key, "--replace")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, lockForm{bare: true}, func(c *cluster) {
				c.depot.run("put", "/app/c/conf", "fails")
				c.wantRestarts("c")
				c.depot.run("put", "/app/a/conf", "second")
				c.wantRestarts("c")
				remove(c)
				c.awaitLoaded("second", c.a)
			})
		})
	}
}

func TestG17_RemovedHolderAsksAgain(t *testing.T) {
	withCluster(t, lockForm{bare: true}, func(c *cluster) {
		c.depot.run("put", "/app/c/conf", "fails")
		c.wantRestarts("c")
		c.switchOff(c.c)
		c.depot.run("rm", "-r", "-y", "/locks/db/c")
		c.forget()
		c.depot.run("put", "/app/a/conf", "fails")
		c.wantRestarts("a")
		c.switchOn(c.c)
		c.wantRestarts("a")
	})
}

func TestG17_VoidOrRestoredValueBlocks(t *testing.T) {
	withCluster(t, lockForm{bare: true}, func(c *cluster) {
		idle := time.Now().UTC().Format(time.RFC3339Nano)
		c.depot.run("put", "/app/c/conf", "fails")
		c.wantRestarts("c")
		c.depot.run("put", "/app/a/conf", "second")
		for _, at := range []*host{c.depot, c.c} {
			at.run("restore", "/locks/db/c", "--at", idle, "--yes")
			c.wantRestarts("c")
		}

		rule := regexp.MustCompile(`@c\s+/locks/db/\{self\}\s+write\n`)
		c.editPolicy(func(text string) string { return rule.ReplaceAllString(text, "") })
		c.write("second")
		time.Sleep(10 * time.Second)
		c.forget()
		c.wantRestarts()
		c.wantText(c.a.try("status"), "c blocks the restart lock /locks/db: the policy voids its value")
		c.wantText(c.c.try("status"), "lock-denied", "c /locks/db read", "c /locks/db/{self} write")
		c.editPolicy(func(text string) string { return text + "@c /locks/db/{self} write\n" })
		c.awaitLoaded("second", c.members...)
	})
}

// A host that leaves its group loses the right to delete its value along with its mirror.
func TestStatusNamesWhatRemovesAHostWithoutRules(t *testing.T) {
	rules := regexp.MustCompile(`@c\s+/locks/db.*\n`)
	for _, values := range []string{"--drop", "--keep"} {
		t.Run(values, func(t *testing.T) {
			withCluster(t, lockForm{bare: true}, func(c *cluster) {
				policy := rules.ReplaceAllString(c.depot.run("acl", "show").stdout+"\n", "")
				c.depot.run("acl", "apply", c.newFile("policy", policy), values)
				c.configure(c.c, "mirrors")
				c.depot.run("put", "/app/a/conf", "second")
				c.wantRestarts()
				remedy := "gone for good: "
				if values == "--drop" {
					remedy += "syncagent put /locks/db/c/lock idle && "
					c.wantText(c.depot.try("rm", "-r", "-y", "/locks/db/c"), "nothing at or below")
				}
				c.wantText(c.a.try("status"), remedy+"syncagent rm -r /locks/db/c")
				if values == "--drop" {
					c.depot.run("put", "/locks/db/c/lock", "idle")
					c.wantRestarts()
				}
				c.depot.run("rm", "-r", "-y", "/locks/db/c")
				c.awaitLoaded("second", c.a)
			})
		})
	}
}

func TestG17_PartitionStopsBothSides(t *testing.T) {
	withCluster(t, lockForm{}, func(c *cluster) {
		c.depot.run("put", "/locks/db/ci/pause", "x")
		c.write("second")
		c.agree(c.hosts...)
		c.isolate(c.c)
		c.depot.run("rm", "/locks/db/ci/pause")
		c.wantRestarts()
		c.network.Set(nil, 0)
		c.awaitLoaded("second", c.members...)
	})
}
