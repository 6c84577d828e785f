package main

import (
	"os"
	"strings"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/test/aged"
	"syncagent/test/process"
)

// Two years of three deploys a day.
const (
	agedDeploys, deployFiles = 2183, 40
	deployEvery              = 8 * time.Hour
)

// joinAfterDeploys measures the first sync after deploys with changing file names, beside one with a value for each of their deletes.
func joinAfterDeploys(_ string, _ sizes, r results) error {
	r["additions sync"], _ = joinSite((*aged.Host).Additions)
	r["deploys sync"], r["deploys memory"] = joinSite((*aged.Host).Deploys)
	return nil
}

// joinSite returns the processor time and the peak memory of a new host that gets the writes of a site.
func joinSite(writes func(*aged.Host, aged.Site, time.Time) []aged.Write) (seconds, memory float64) {
	site := aged.Site{Prefix: "/site", Deploys: scaled(agedDeploys), Files: deployFiles, Every: deployEvery}
	old := newAgedHost("old")
	withStore(old.Host, old.token, nil, func(s *crdtstore.Store, ingest func([]record.Parcel)) {
		host, sightings := old.invite(0, time.Duration(site.Deploys)*site.Every)
		ingest(host.Publish(sightings, aged.Packed))
		ingest(host.Publish(writes(host, site, time.Now()), aged.DeploysPacked))
		for s.Stats().Unready > 0 {
			time.Sleep(100 * time.Millisecond)
		}
	})
	old.Start()
	defer old.Stop()
	fresh := process.NewHosts(&measured, "new")[0]
	took := firstSync(fresh, old.Host, old.invitation)
	defer fresh.Stop()
	log, err := os.ReadFile(fresh.Log())
	check(err)
	for _, code := range []string{alarmcode.DiskHangs, alarmcode.EntryLost} {
		if strings.Contains(string(log), code) {
			measured.Fatalf("the new host has raised %s", code)
		}
	}
	return took.Seconds(), memoryOf(fresh, "VmHWM")
}
