package disk

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/runtime/protoiface"
)

// badger v4.9 drops the error of a table that a merge could not write. It then replaces the old tables by the remaining new ones, and
// the rows are lost. But it logs each table before it writes it, and its last step before anything changes is to encode the list of
// new tables for the MANIFEST. So the log lines are counted, and the encoder fails if the list is shorter. badger handles that error
// well: it keeps the old tables, and removes the new ones.
//
// The encoder serves the whole process, and the list names no directory. Only the goroutines tell which merge a call belongs to:
//
//	the merger        encodes the list, and logs a failure
//	its workers       log the tables of one range of keys each
//	their writers     map and write one table each

// What badger logs during a merge.
const (
	aboutToMerge = "LOG Compact. Added" // before each table; the second argument counts its rows, and without any there is no table
	mergeFailed  = "LOG Compact FAILED" // whatever the reason
)

// merge is what is known of a merge whose list of tables has not been accepted yet.
type merge struct {
	guard   *guard
	workers map[goroutine]bool
	tables  int      // how many it has to write
	mapped  []string // the files that got as far as mmap
	cause   error    // of a failed mmap; badger shows no other cause
}

// merges holds the running merges of all DBs, by merger. The lock also guards their fields.
var merges = struct {
	sync.Mutex
	of map[goroutine]*merge
}{of: map[goroutine]*merge{}}

// errNoMergeCheck says why merges are not checked; nil: they are.
var errNoMergeCheck = installMergeCheck()

// installMergeCheck puts checkMerge before the encoder of the MANIFEST's changes.
func installMergeCheck() error {
	methods := new(pb.ManifestChangeSet).ProtoReflect().ProtoMethods()
	if methods == nil || methods.Marshal == nil {
		return errors.New("badger's changes have no encoder of their own")
	}
	encode, called := methods.Marshal, false
	methods.Marshal = func(in protoiface.MarshalInput) (protoiface.MarshalOutput, error) {
		called = true
		return encode(in)
	}
	_, err := proto.Marshal(new(pb.ManifestChangeSet))
	if err != nil || !called {
		methods.Marshal = encode
		return errors.Join(errors.New("proto.Marshal does not call the encoder of badger's changes"), err)
	}
	methods.Marshal = func(in protoiface.MarshalInput) (protoiface.MarshalOutput, error) {
		list, _ := in.Message.Interface().(*pb.ManifestChangeSet)
		if err := checkMerge(list.GetChanges()); err != nil {
			return protoiface.MarshalOutput{}, err
		}
		return encode(in)
	}
	return nil
}

// expectTable notes that the calling worker is about to have a table written.
func expectTable(g *guard) {
	if errNoMergeCheck != nil {
		return
	}
	worker, merger := goroutines()
	merges.Lock()
	defer merges.Unlock()
	m := merges.of[merger]
	if m == nil {
		m = &merge{guard: g, workers: map[goroutine]bool{}}
		merges.of[merger] = m
	}
	m.workers[worker] = true
	m.tables++
}

// noteMapped notes the result of mmap for a file, if the caller is the writer of a merge.
func noteMapped(name string, err error) {
	_, worker := goroutines()
	merges.Lock()
	defer merges.Unlock()
	for _, m := range merges.of {
		if !m.workers[worker] {
			continue
		}
		m.mapped = append(m.mapped, name)
		if err != nil {
			m.cause = err
		}
	}
}

// checkMerge fails if the caller is a merger, and its changes lack a table.
func checkMerge(changes []*pb.ManifestChange) error {
	m := takeMerge()
	if m == nil {
		return nil
	}
	var written []string
	for _, c := range changes {
		if c.GetOp() == pb.ManifestChange_CREATE {
			written = append(written, table.NewFilename(c.GetId(), m.guard.dir))
		}
	}
	if len(written) >= m.tables {
		m.guard.failures.end()
		return nil
	}
	for _, name := range m.mapped {
		if !slices.Contains(written, name) {
			discardTable(name)
		}
	}
	err := fmt.Errorf("%d of %d new tables could not be written in %s", m.tables-len(written), m.tables, m.guard.dir)
	if m.cause != nil {
		err = fmt.Errorf("%w: mmap: %w", err, m.cause)
	}
	m.guard.failures.note(err)
	return err
}

// takeMerge returns the merge of the calling merger and forgets it. Other callers get nil. The workers and writers have ended.
func takeMerge() *merge {
	merger, _ := goroutines()
	merges.Lock()
	defer merges.Unlock()
	m := merges.of[merger]
	delete(merges.of, merger)
	return m
}

// discardTable removes what is left of a table that could not be written. badger may still have it mapped, which would keep its blocks.
// After an error here, the next Open removes it.
func discardTable(name string) {
	_ = os.Truncate(name, 0)
	_ = os.Remove(name)
}

// goroutine is the number of a goroutine, as a stack trace prints it.
type goroutine string

// goroutines returns the calling goroutine, and the one that started it.
func goroutines() (own, parent goroutine) {
	trace := string(debug.Stack())
	numberAfter := func(words string) goroutine {
		_, rest, _ := strings.Cut(trace, words)
		return goroutine(rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))])
	}
	return numberAfter("goroutine "), numberAfter(" in goroutine ")
}
