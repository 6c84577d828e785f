package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/systemd"
	"syncagent/cmd/syncagent/internal/unit"
)

// Parts of the hints, one for each trap.
const (
	inPlace    = "set check_in_place"
	mount      = "mount the new files"
	root       = "run the container as root"
	systemdRun = "systemd-run -q"
	signal     = "podman kill -s HUP"
	inside     = "from inside the container"
)

func expect(t *testing.T, got []Warning, hints ...string) {
	t.Helper()
	if len(got) != len(hints) {
		t.Fatalf("got %q, want the hints %q", got, hints)
	}
	for i, w := range got {
		if !strings.Contains(w.Hint, hints[i]) || strings.Contains(w.Message+w.Hint, "hunter2") {
			t.Errorf("got %q, want the hint %q and no secret", w, hints[i])
		}
	}
}

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func ofFlags(flags map[string]string) []Warning {
	return InService("web", func(name string) string { return flags[name] })
}

func TestChecks(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // an engine of this machine may be a script
	const staged = " -v $SYNCAGENT_STAGED:/conf:ro web nginx -t"
	for line, want := range map[string][]string{
		"nginx -t": nil,
		"dockerd --validate --config-file /etc/docker/daemon.json":     nil,
		"docker compose -f /srv/web/compose.yaml config -q":            nil,
		"test -d /etc/docker && exec nginx -t":                         nil,
		"nginx -t # not docker exec":                                   nil,
		"docker exec -e PASSWORD=hunter2 web nginx -t":                 {inPlace},
		"docker exec a true; docker exec b true":                       {inPlace},
		"sudo /usr/bin/docker --context=x container exec web nginx -t": {inPlace},
		"docker compose -f compose.yaml exec -T web nginx -t":          {inPlace},
		"out=$(kubectl -n shop exec web -- nginx -t)":                  {inPlace},
		"docker exec -i web check < $SYNCAGENT_STAGED/a":               nil,
		"docker run --user 0 -v /srv/web:/conf web nginx -t":           {mount},
		"docker run" + staged:                                          {root},
		"docker compose -f a.yaml run" + staged:                        {root + ": docker compose run"},
		"docker run -u 101:0" + staged:                                 {root},
		"docker run -u rooted" + staged:                                {root},
		"sudo -u root docker run" + staged:                             {root},
		"docker run -u 0 web true && docker run" + staged:              {root},
		"docker run --user 0" + staged:                                 nil,
		"docker run --user='0:0'" + staged:                             nil,
		"docker run -u0" + staged:                                      nil,
		"docker run -tu root" + staged:                                 nil,
		"docker run -u $(id -u)" + staged:                              nil,
		"docker cp /srv/web/a web:/tmp":                                nil,
		"sh -c 'docker cp a web:/tmp; docker exec web check'":          {inPlace},
		"podman create" + staged:                                       {root},
		"podman exec web nginx -t":                                     {inPlace, systemdRun},
		"podman run -u 0" + staged:                                     {systemdRun},
		"systemd-run --wait podman run -u 0" + staged:                  nil,
	} {
		t.Run(line, func(t *testing.T) { expect(t, ofFlags(map[string]string{"check": line}), want...) })
	}
	expect(t, ofFlags(map[string]string{"check": "docker exec web nginx -t", "check-in-place": "true"}))
}

func TestReloadsAndProbes(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for line, want := range map[string][]string{
		"docker restart web":                               nil,
		"docker exec web nginx -s reload":                  nil,
		"docker kill -s HUP hunter2":                       {inside},
		"sudo docker container kill --signal=HUP web":      {inside},
		"docker compose -f a.yaml kill -sHUP web":          {inside},
		"docker kill web; docker start web":                nil,
		"docker exec web kill -s HUP 1":                    nil,
		"podman kill -s HUP web":                           nil,
		"systemctl restart podman":                         nil,
		"podman --remote restart web":                      nil,
		"systemd-run sh -c 'true; podman exec web reload'": nil,
		"systemd-run true; podman exec web reload":         {systemdRun},
		"systemd-run --scope podman exec web reload":       {systemdRun},
		"podman create web":                                nil,
		"podman cp /srv/web/a web:/conf":                   {systemdRun},
		"podman top web":                                   {systemdRun},
		"podman restart web":                               {signal},
		"podman stop web && podman pod start web":          {signal},
	} {
		t.Run(line, func(t *testing.T) {
			expect(t, ofFlags(map[string]string{"on-change": line}), want...)
			expect(t, ofFlags(map[string]string{"probe": line}), want...)
		})
	}
}

func TestScriptsAreRead(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for script, want := range map[string][]string{
		"#!/bin/sh\n# without $SYNCAGENT_STAGED\ndocker exec web nginx -t\n":              {inPlace},
		"#!/bin/sh\ndir=$SYNCAGENT_STAGED\ndocker run \\\n  --user 0 -v $dir:/conf web\n": nil,
		"#!/bin/sh\ndir=$SYNCAGENT_STAGED\ndocker run -v $dir:/conf web\n":                {root},
		"#!/usr/bin/python3\nsubprocess.run(['docker', 'exec', 'web', 'check'])\n":        {inPlace},
	} {
		expect(t, ofFlags(map[string]string{"check": write(t, t.TempDir(), "check", script)}), want...)
	}
}

func TestOnlyThePackagedAgentIsConfined(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "web.json", `{"path": "/web", "command": "podman exec web reload"}`)
	cfg := config.Config{
		File:     filepath.Join(dir, "syncagent.yaml"),
		Mirrors:  []config.MirrorConfig{{TriggersDir: dir}},
		Triggers: []config.TriggerConfig{{Command: []string{"podman", "restart", "web"}}},
	}
	expect(t, InConfig(&cfg))
	packaged := systemd.Agent
	t.Cleanup(func() { systemd.Agent = packaged })
	systemd.Agent = systemd.Service{Config: cfg.File, Unit: write(t, t.TempDir(), "syncagent.service", "")}
	expect(t, InConfig(&cfg), signal, systemdRun)
}

func TestServicesOfTheHost(t *testing.T) {
	files := unit.Files
	t.Cleanup(func() { unit.Files = files })
	unit.Files = t.TempDir()
	write(t, unit.Files, "mirror-typed.env", "SYNCAGENT_MIRROR_ON_CHANGE=podman restart web\n")
	write(t, unit.Files, "render-made.env", "SYNCAGENT_RENDER_CHECK=\"set -e\ndocker exec web check\"\n")
	expect(t, OnHost(&config.Config{File: filepath.Join(unit.Files, "syncagent.yaml")}), signal, inPlace)
	expect(t, OnHost(&config.Config{File: "/srv/other/syncagent.yaml"}))
}
