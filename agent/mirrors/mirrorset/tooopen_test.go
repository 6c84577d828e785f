package mirrorset

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

func TestFileWiderThanFileModeRaisesAnAlarmUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, m := config.Default(), spec.NewMirror()
	c.DataDir, c.Network = t.TempDir(), record.NetworkID{1}.String()
	m.Name, m.Prefix, m.Dir = "web", "/p", t.TempDir()
	store := mirrortest.LoneStore(t)
	mirrortest.Write(t, store, crdtstore.Op{Path: "/p/users", Value: []byte("1"), Mode: 0o644})
	alarms := alarm.New(quiet())
	start := func() (set *Set, stop func()) {
		c.Mirrors = []config.MirrorConfig{m}
		set, err := New(&c, Options{Store: mirrortest.ShownBy(store), CatchUp: NewCatchUp(), Alarms: alarms, Log: quiet()})
		must(err)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- set.Run(ctx) }()
		return set, func() { cancel(); <-ended }
	}
	hasMode := func(mode os.FileMode) bool {
		info, err := os.Stat(filepath.Join(m.Dir, "users"))
		return err == nil && info.Mode() == mode
	}
	raised := func() bool {
		return slices.ContainsFunc(alarms.List(), func(a alarm.Alarm) bool { return a.Code == alarmcode.MirrorTooOpen })
	}

	_, stop := start()
	eventually(t, "the file", func() bool { return hasMode(0o644) })
	stop()
	records, err := filepath.Glob(filepath.Join(c.DataDir, "mirrors", "*.modes")) // 0.9.0 has none
	if len(records) != 1 {
		t.Fatal(records, err)
	}
	must(errors.Join(err, os.Remove(records[0])))
	m.FileMode = 0o600
	set, stop := start()
	defer stop()
	eventually(t, "the alarm", raised)
	_, err = set.Confirm(t.Context(), &apiv1.ConfirmMirrorRequest{Name: "web", AllHosts: true}, mayWriteAll)
	if err == nil || !hasMode(0o644) {
		t.Errorf("the file is closed, or a confirmation claims to close it on all hosts: %v", err)
	}
	_, err = set.Confirm(t.Context(), &apiv1.ConfirmMirrorRequest{Name: "web", Ask: true}, nil)
	must(err)
	eventually(t, "a closed file", func() bool { return hasMode(0o600) && !raised() })
}
