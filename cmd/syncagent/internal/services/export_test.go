package services

import (
	"context"
	"os"
	"time"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/internal/lazyregexp"
)

// LiveIn has this process keep all that belongs to root below a directory, and wait less.
func LiveIn(dir string) {
	StateDir, unit.Files, unit.State, unit.RenderState = dir+"/state", dir+"/units", dir+"/mirrors", dir+"/templates"
	unit.Hidden, grace = lazyregexp.New(`^$`), 300*time.Millisecond
	hold, lookInterval = 100*time.Millisecond, time.Second
}

// OptIn does what Enable does before it starts the units, for the host in a directory.
func OptIn(ctx context.Context, dir string, cfg *config.Config) error {
	defer func(old string) { StateDir = old }(StateDir)
	StateDir = dir + "/state"
	if err := os.MkdirAll(dir+"/units", 0o700); err != nil {
		return err
	}
	return noteIdentity(ctx, cfg)
}
