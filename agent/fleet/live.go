package fleet

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// The progress of a host proves which version a file has only if that is the current one. Hosts with other files are asked once more.

// liveFile is the version of a path that a file of a host has. If several mirrors have the path, the oldest version counts.
type liveFile struct {
	current record.Version // in the store
	live    record.Version // zero: there is no file
}

// askLive sets the field live of the hosts that can say it. Deleted says that their only path is deleted.
func (q *Querier) askLive(ctx context.Context, hosts []*hostProgress, deleted bool, usual time.Duration) {
	var all sync.WaitGroup
	for _, h := range hosts {
		if h.err != nil || !h.complete(progress.StageNone) {
			continue
		}
		all.Go(func() {
			ctx, cancel := q.withPatience(ctx, h.key, usual)
			defer cancel()
			files, known := q.filesOf(ctx, h, deleted)
			if known {
				h.live = new(liveUpTo(files, h.removal.Version))
			}
		})
	}
	all.Wait()
}

// filesOf returns the files that a host has for its paths, unless the version of one is not known.
func (q *Querier) filesOf(ctx context.Context, h *hostProgress, deleted bool) (files []liveFile, known bool) {
	var open []progress.PathVersion
	var paths []string
	for i, r := range h.last.Of {
		p := h.placed[i]
		switch {
		case r.Unmirrored:
		case r.Stage < progress.StageMirrored || r.Shown != p.Version:
			open, paths = append(open, p), append(paths, p.Path)
		case !deleted:
			files = append(files, liveFile{current: p.Version, live: p.Version})
		}
	}
	if len(open) == 0 {
		return files, true
	}
	uses, err := q.own.Mirrors.AskUses(ctx, h.key, paths)
	if err != nil {
		return nil, false
	}
	others, known := filesIn(uses, open)
	return append(files, others...), known
}

// filesIn returns the files that the answer to a question about some paths describes, unless the version of one is not known.
func filesIn(uses *apiv1.FileUses, asked []progress.PathVersion) (files []liveFile, known bool) {
	oldest := map[uint32]liveFile{} // by the place in asked
	for _, use := range uses.GetList() {
		if len(use.GetLive()) != len(use.GetPaths()) { // the answer is malformed
			return nil, false
		}
		for i, text := range use.GetLive() {
			place := use.GetPaths()[i]
			f := liveFile{current: asked[place].Version}
			if text != api.NoFile {
				var err error
				f.live, _, err = record.ParseVersion(text)
				if err != nil { // as for api.UnknownFile
					return nil, false
				}
			}
			if other, has := oldest[place]; !has || f.live.Compare(other.live) < 0 {
				oldest[place] = f
			}
		}
	}
	return slices.Collect(maps.Values(oldest)), true
}

// liveUpTo sums up the files of a host: it returns the newest version in them that is older than every change which they lack. So
// the result is never the current version while a file is behind, even if a later change of another file has passed. Removal is a delete
// that they lack, or zero.
func liveUpTo(files []liveFile, removal record.Version) (newest record.Version) {
	var lacking []record.Version
	if !removal.IsZero() {
		lacking = append(lacking, removal)
	}
	for _, f := range files {
		if f.live.Compare(f.current) < 0 {
			lacking = append(lacking, f.current)
		}
	}
	slices.SortFunc(lacking, record.Version.Compare)
	for _, f := range files {
		isEarlier := len(lacking) == 0 || f.live.Compare(lacking[0]) < 0
		if isEarlier && f.live.Compare(newest) > 0 {
			newest = f.live
		}
	}
	return newest
}
