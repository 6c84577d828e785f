package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// siteFiles is the size of the site in agentsDeploy.
const siteFiles = 100

// agentsDeploy times the whole command that deploys a site in which one file has changed.
func agentsDeploy(dir string, n sizes, r results) error {
	hosts := processes(n.few)
	for _, h := range hosts {
		mirror(h, "/m", "on_change: [/bin/true]")
	}
	site := filepath.Join(dir, "site")
	check(os.Mkdir(site, 0o755))
	change := func(file int) {
		check(os.WriteFile(filepath.Join(site, fmt.Sprint(file%siteFiles)), []byte(certificate("page")), 0o644))
	}
	deploy := func() { hosts[0].Must("import", site, "/m", "--delete", "--wait", "all", "--for", "triggered") }
	for file := range siteFiles {
		change(file)
	}
	deploy()
	awaitQuiet(pidsOf(hosts...))
	flushDisk(dir)
	var took []time.Duration
	for file := range max(n.changes, 1) {
		change(file)
		time.Sleep(changeGap)
		began := time.Now()
		deploy()
		took = append(took, time.Since(began))
	}
	r["deploy"] = medianMilliseconds(took)
	return nil
}
