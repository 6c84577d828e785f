package crdtstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/mend"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/test/fault"
)

// A store that cannot be read is rebuilt beside it: disk.Recover copies the rows that are left, and package mend makes a store of
// them. Segments and chunks stay where they are. Only then the damaged store is set aside, and the new one gets its name. So a start
// after a crash sees from the names what is left to do.

// Names in the data directory.
const (
	rebuiltName = "store.rebuilt"    // the new store until it is complete
	asideName   = "store.damaged-"   // begins the new name of a damaged store; the time follows
	reportFile  = "REPORT"           // in a damaged store: what the rebuild found
	rebuildList = "store.rebuilding" // of earlier releases, which set a damaged store aside first and listed it here
)

// damaged reports whether an error of opening a store means that its content is bad, so that a new one must be made. A lock,
// a full disk, another network, an unknown version and a host that lacks something are for the operator.
func damaged(err error) bool {
	return err != nil && !errors.Is(err, ErrLocked) && !errors.Is(err, ErrDiskFull) && !errors.Is(err, ErrNetwork) &&
		!errors.Is(err, ErrVersion) && !errors.Is(err, fs.ErrPermission) && !disk.IsResourceError(err)
}

// markDamaged makes the next start rebuild the store. It is called when damaged rows were met: this run and the next would only
// meet them again.
func (s *Store) markDamaged(cause error) {
	if s.dir == "" || !errors.Is(cause, ErrCorrupt) {
		return
	}
	if err := schema.MarkDamaged(filepath.Join(s.dir, "store"), cause); err != nil {
		s.log.Error("damaged store not marked", "error", err)
	}
}

// openDir opens the rows in dir. If they are damaged, it rebuilds them first.
func (s *Store) openDir(dir string) error {
	if err := s.takeBackListed(dir); err != nil {
		return fmt.Errorf("rebuild store: %w", err)
	}
	cause := fmt.Errorf("%w: a rebuild was cut off", ErrCorrupt)
	if exists(dir) || len(s.directories(rebuiltName)) == 0 {
		cause = s.tryOpen(dir)
	}
	if damaged(cause) {
		s.log.Error("store is damaged, and is rebuilt", "error", cause)
		if err := s.rebuild(dir, cause); err != nil {
			return fmt.Errorf("rebuild the damaged store: %w", err)
		}
		cause = s.tryOpen(dir)
	}
	if cause != nil {
		return cause
	}
	asides := s.directories(asideName + "*")
	if len(asides) == 0 {
		return nil
	}
	s.alarm(alarmcode.StoreDamaged, describeAsides(asides)) // neither a restart nor a crash may hide it
	return s.finishMending()
}

// rebuild replaces the damaged store in dir. If it fails, the next start continues.
func (s *Store) rebuild(dir string, cause error) error {
	rebuilt, there := filepath.Join(s.dir, rebuiltName), exists(dir)
	if there {
		if err := schema.MarkDamaged(dir, cause); err != nil {
			return err
		}
	}
	fault.Point("rebuild.marked")
	db, damage, err := disk.Recover(dir, rebuilt, disk.RecoverOptions{Skip: mend.Derived, Reserve: s.options.MinFree, Log: s.log})
	if err != nil {
		return err
	}
	report, err := s.mend(db, damage)
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	if there {
		if err := s.setAside(dir, describe(cause, report)); err != nil {
			return err
		}
	}
	fault.Point("rebuild.set-aside")
	if err := os.Rename(rebuilt, dir); err != nil {
		return err
	}
	fault.Point("rebuild.in-place")
	return disk.SyncDir(s.dir)
}

func (s *Store) mend(db schema.DB, damage disk.Damage) (mend.Report, error) {
	o := &s.options
	return mend.Rows(mend.Config{
		DB: db, Files: s.chunks, Damage: damage, Network: o.Network, Key: o.Key, Pins: o.pins(), Now: s.clock.Peak(), Rand: o.Rand,
	})
}

// finishMending judges the paths of a rebuilt store before anybody reads it: a path whose view row was lost would look deleted.
// After an error nothing is open.
func (s *Store) finishMending() error {
	if !s.loop.Stats().Judging {
		return nil
	}
	if err := s.loop.CatchUp(); err != nil {
		s.markDamaged(err)
		return errors.Join(fmt.Errorf("judge the rebuilt store: %w", err), s.closeAll())
	}
	return nil
}

// setAside renames a store, with a report in it.
func (s *Store) setAside(dir, report string) error {
	if err := atomicfile.Write(filepath.Join(dir, reportFile), []byte(report+"\n"), 0o600); err != nil {
		return err
	}
	aside := filepath.Join(s.dir, asideName+s.AgentTime().Format("20060102T150405.000"))
	for exists(aside) {
		aside += "+"
	}
	if err := os.Rename(dir, aside); err != nil {
		return err
	}
	return disk.SyncDir(s.dir)
}

// takeBackListed undoes a rebuild that an earlier release began and did not finish: the damaged store gets its name back.
func (s *Store) takeBackListed(dir string) error {
	list := filepath.Join(s.dir, rebuildList)
	text, err := os.ReadFile(list)
	if err != nil {
		return nil //nolint:nilerr // there is no such list
	}
	first, _, _ := strings.Cut(string(text), "\n")
	if aside := filepath.Join(s.dir, filepath.Base(first)); strings.HasPrefix(first, asideName) && exists(aside) {
		err = schema.MarkDamaged(aside, errors.New("an earlier release found it damaged"))
		if err == nil && exists(dir) {
			err = s.setAside(dir, "it is the beginning of a rebuild by an earlier release")
		}
		if err == nil {
			err = os.Rename(aside, dir)
		}
	}
	if err != nil {
		return err
	}
	return os.Remove(list)
}

// directories returns the directories in the data directory whose names match a pattern.
func (s *Store) directories(pattern string) []string {
	names, _ := disk.Match(s.dir, pattern) // the pattern is well formed
	return slices.DeleteFunc(names, func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && !info.IsDir()
	})
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}
