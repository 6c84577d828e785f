package mirrorset

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// A confirmation for all hosts names the version of a delete. A mirror that publishes makes its deletes only after it is confirmed, so
// their confirmations follow them. Other hosts may hold the removal for that moment.

const (
	deletesPoll = 100 * time.Millisecond
	deletesWait = 10 * time.Second // for the next of the deletes
)

// dueDeletes has the present versions of the paths that a mirror is about to delete.
type dueDeletes map[string]record.Version

// findDueDeletes returns the held paths of a mirror that have a value.
func findDueDeletes(store *crdtstore.Store, mode string, held []string) (dueDeletes, error) {
	due := dueDeletes{}
	pushes := mode == string(mirror.ModePush)
	if !pushes && mode != string(mirror.ModeBoth) {
		return due, nil
	}
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for _, path := range held {
		now, err := snap.Lookup(path)
		if err != nil {
			return nil, err
		}
		present, _ := now.Present() // the error is Unknown
		if present || (pushes && now.Unknown() == crdtstore.NotReadable) {
			due[path] = now.Version()
		}
	}
	return due, nil
}

// confirm confirms the deletes for all hosts as they are made, and returns their number.
func (due dueDeletes) confirm(ctx context.Context, store *crdtstore.Store) (confirmed int64, err error) {
	for last := time.Now(); len(due) > 0; {
		if time.Since(last) > deletesWait || !pause.For(ctx, deletesPoll) {
			return confirmed, &api.Error{
				Code:    api.CodeTimeout,
				Message: fmt.Sprintf("confirmed on this host, but not for all: the mirror has not deleted %s yet", api.Counted(len(due), "path")),
				Hint:    "syncagent status says why; if other hosts hold the removal later, repeat the command on one that may write the paths",
			}
		}
		markers, err := due.takeMade(store)
		if err != nil {
			return confirmed, err
		}
		for some := range slices.Chunk(markers, confirmedPerWrite) {
			if _, err := store.Write(ctx, some); err != nil {
				return confirmed, err
			}
			confirmed += int64(len(some))
			last = time.Now()
		}
	}
	return confirmed, nil
}

// takeMade drops the paths that have changed, and returns the confirmations of those that are deleted.
func (due dueDeletes) takeMade(store *crdtstore.Store) (markers []crdtstore.Op, err error) {
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for path, before := range due {
		now, err := snap.Lookup(path)
		if err != nil {
			return nil, err
		}
		if now.Version() == before {
			continue
		}
		delete(due, path)
		present, unknown := now.Present()
		marker := record.Confirmation(path, now.Version())
		if !present && unknown == nil && record.CheckPath(marker) == nil {
			markers = append(markers, crdtstore.Op{Path: marker, Delete: true})
		}
	}
	return markers, nil
}
