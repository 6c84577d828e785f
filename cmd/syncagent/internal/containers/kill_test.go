package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/sync/spec"
)

const inside = "from inside the container"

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
	m := &spec.Mirror{}
	_, _ = unit.SetFlags(m, flags) // texts only
	return InService("web", m)
}

func TestReloadsAndProbes(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for line, want := range map[string][]string{
		"docker restart web":                          nil,
		"docker exec web nginx -s reload":             nil,
		"docker kill -s HUP hunter2":                  {inside},
		"sudo docker container kill --signal=HUP web": {inside},
		"docker compose -f a.yaml kill -sHUP web":     {inside},
		"docker kill web; docker start web":           nil,
		"docker exec web kill -s HUP 1":               nil,
		"podman kill -s HUP web":                      nil,
		"podman restart web":                          nil,
		"true # not docker kill -s HUP web":           nil,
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
		"#!/bin/sh\ndocker kill web\nsleep -s\n":                                       nil,
		"#!/bin/sh\ndocker kill \\\n  -s HUP web\n":                                    {inside},
		"#!/usr/bin/python3\nsubprocess.run(['docker', 'kill', '-s', 'HUP', 'web'])\n": {inside},
	} {
		expect(t, ofFlags(map[string]string{"on-change": write(t, t.TempDir(), "reload", script)}), want...)
	}
}

func TestTriggersOfTheAgent(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "web.json", `{"path": "/web", "command": "docker kill -s HUP web"}`)
	cfg := config.Config{
		File:     filepath.Join(dir, "syncagent.yaml"),
		Mirrors:  []config.MirrorConfig{{TriggersDir: dir}},
		Triggers: []config.TriggerConfig{{Command: []string{"docker", "kill", "-sHUP", "web"}}},
	}
	expect(t, InConfig(&cfg), inside, inside)
}

func TestServicesOfTheHost(t *testing.T) {
	files := unit.Files
	t.Cleanup(func() { unit.Files = files })
	unit.Files = t.TempDir()
	write(t, unit.Files, "mirror-typed.env", "SYNCAGENT_MIRROR_ON_CHANGE=docker kill -s HUP web\n")
	write(t, unit.Files, "render-made.env", "SYNCAGENT_RENDER_ON_CHANGE=\"set -e\ndocker kill -s HUP web\"\n")
	expect(t, OnHost(&config.Config{File: filepath.Join(unit.Files, "syncagent.yaml")}), inside, inside)
	expect(t, OnHost(&config.Config{File: "/srv/other/syncagent.yaml"}))
}
