package disk

import (
	"reflect"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

// buffers are those of the last eight tables that badger made, which it keeps to use them again. A table of a whole memtable
// needs 30 MB, most others 6. But while rows stream in, each buffer has its turn with a memtable, and none ever shrinks. badger
// has no option against that, and forgets them only when it has made no table for some seconds. So they go with every memtable.
type buffers chan *z.Allocator

// buffersOf returns where badger keeps them.
func buffersOf(db *badger.DB) buffers {
	if pool := privateField[chan *z.Allocator](reflect.ValueOf(db), "allocPool", "allocCh"); pool != nil {
		return *pool
	}
	return nil
}

// forget gives them to the collector.
func (b buffers) forget() {
	for {
		select {
		case one := <-b:
			if one == nil {
				return // badger is closed
			}
			one.Release()
		default:
			return
		}
	}
}
