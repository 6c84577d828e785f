package missing

import (
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// A large value may change faster than the line can carry it. A host that always turned to the newest version would complete none,
// and keep the parts of all. So a write of which a chunk has come is finished first, in all its paths, because it is shown as a
// whole. If its holders drop it before that, its parts are dropped here too. The next choice is then a version that they keep for
// their history: the last one of its half minute.

// stalledAfter is how long a write that somebody refused may bring no chunk before another version is fetched, in milliseconds.
// One refusal proves little: the member may be fetching the same value.
const stalledAfter = 10_000

// download is what the wants for the chunks of one write share.
type download struct {
	wants int
	begun bool  // it goes before newer writes
	moved int64 // when it was begun, or its last chunk came
}

// join adds a want for chunks to the download of its write.
func (l *List) join(o *want) {
	if l.downloads[o.Version.Write] == nil {
		l.downloads[o.Version.Write] = new(download)
	}
	o.download = l.downloads[o.Version.Write]
	o.download.wants++
}

// leave undoes join.
func (l *List) leave(o *want) {
	o.download.wants--
	if o.download.wants == 0 {
		delete(l.downloads, o.Version.Write)
	}
}

// begun returns the oldest want of a path whose write is begun, or nil.
func (l *List) begun(path record.Tag) *want {
	for _, o := range slices.Backward(l.byPath[path]) {
		if o.download != nil && o.download.begun {
			return o
		}
	}
	return nil
}

// noteChunk notes that a want has got a chunk. Versions share chunks, so only one of a path is begun by that.
func (l *List) noteChunk(o *want, now int64) {
	o.download.moved = now
	if !o.download.begun && !o.abandoned && l.begun(o.PathKey) == nil {
		o.download.begun = true
	}
}

// choose returns the only version of a path whose chunks are to be fetched now. nil means the usual order: the highest one first.
func (l *List) choose(path record.Tag, now int64) *want {
	all := l.byPath[path]
	if o := l.begun(path); o != nil {
		if !l.stalled(o, now) {
			return o
		}
		o.download.begun = false
		if o != all[0] && !all[0].lost {
			o.abandoned, l.overtaken[path] = true, true
			l.lookAgain(Look{path, o.Version})
		}
	}
	if !l.overtaken[path] || all[0].lost {
		return nil
	}
	for i, o := range all[1:] {
		if o.download != nil && !o.abandoned && !o.refused[o.Author].lacks && view.LastOfPeriod(o.Version, all[i].Version) {
			o.download.begun, o.download.moved = true, now
			return o
		}
	}
	return nil
}

// stalled reports whether the rest of a value seems not to come.
func (l *List) stalled(o *want, now int64) bool {
	if o.refused[o.Author].lacks && now-o.download.moved > refusedFirst {
		return true
	}
	awaited := func(id record.ID) bool { return l.awaited[chunks.Ref{Path: o.PathKey, ID: id}] > now }
	return len(o.refused) > 0 && now-o.download.moved > stalledAfter && !slices.ContainsFunc(o.Chunks, awaited)
}

// Abandoned reports whether a newer version is fetched in place of this one, so that its chunks need not be kept.
func (l *List) Abandoned(path record.Tag, v record.Version) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.at(path, v)
	return o != nil && o.abandoned
}
