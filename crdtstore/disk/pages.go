package disk

import (
	"reflect"
	"sync"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"golang.org/x/sys/unix"
)

// pages are those of badger's tables. badger maps every table, and has no option against that. So all that it has written or read
// of them counts as memory of the process, hundreds of megabytes while rows stream in. The kernel has these pages in its cache:
// to give them back costs little, and so does it to map one again.
type pages struct {
	levels []level

	mu       sync.Mutex // is held during a release, and for good after stop
	released time.Time
}

// level is what badger's levelHandler has of a level.
type level struct {
	mu     *sync.RWMutex // a table is unmapped only after it was taken from the list
	tables *[]*table.Table
}

// Pages are given back while rows are written, and while a view reads much. Single reads keep theirs: they may need them again.
const (
	releaseEvery = 250 * time.Millisecond
	muchRead     = 1 << 20 // bytes
)

func pagesOf(db *badger.DB) *pages {
	p := new(pages)
	levels := fieldOf(reflect.ValueOf(db), "lc", "levels")
	if levels.Kind() != reflect.Slice {
		return p
	}
	for i := range levels.Len() {
		l := level{mu: privateField[sync.RWMutex](levels.Index(i), "RWMutex"), tables: privateField[[]*table.Table](levels.Index(i), "tables")}
		if l.mu != nil && l.tables != nil {
			p.levels = append(p.levels, l)
		}
	}
	return p
}

// release gives the pages back if it is time.
func (p *pages) release() {
	if !p.mu.TryLock() {
		return
	}
	defer p.mu.Unlock()
	if time.Since(p.released) < releaseEvery {
		return
	}
	for _, l := range p.levels {
		l.mu.RLock()
		for _, t := range *l.tables {
			_ = unix.Madvise(t.Data, unix.MADV_DONTNEED) // without it they stay
		}
		l.mu.RUnlock()
	}
	p.released = time.Now()
}

// stop ends all releases. It comes before badger unmaps its tables: their addresses may then belong to other memory.
func (p *pages) stop() { p.mu.Lock() }
