// Package engine makes the blocks of one chain of this agent with go-ds-crdt.
//
// The library gets no blocks of others: it lets the highest block win, and we the latest write (docs/design-store.md). So
// nothing is read through it, and what it writes is dropped: the store keeps the blocks.
package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	crdt "github.com/ipfs/go-ds-crdt"
	ipld "github.com/ipfs/go-ipld-format"

	"syncagent/internal/record"
)

// Engine makes blocks, each on top of the last one. One goroutine uses it.
type Engine struct {
	Library *crdt.Datastore
	Last    *record.Block // that it made; nil: none yet
	dirty   bool          // go-ds-crdt could not finish a step
}

// elementKey is the key of all deltas.
var elementKey = ds.NewKey("/b")

// New starts go-ds-crdt on top of one block, the genesis block for a new chain.
func New(top *record.Block, log *slog.Logger) (*Engine, error) {
	e := new(Engine)
	var err error
	e.Library, err = startLibrary(scratch{e: e, top: top}, dagService{e: e}, log)
	if err != nil {
		return nil, fmt.Errorf("start go-ds-crdt: %w", err)
	}
	return e, nil
}

func startLibrary(store ds.Datastore, blocks ipld.DAGService, log *slog.Logger) (*crdt.Datastore, error) {
	o := crdt.DefaultOptions()
	o.Logger = crdtLog{log}
	o.RepairInterval = 0
	o.NumWorkers = 1
	o.DAGSyncerTimeout = time.Minute // never reached, since blocks are local
	return crdt.New(store, ds.NewKey("/c"), blocks, nil, o)
}

// Close ends the library. A nil Engine has none.
func (e *Engine) Close() error {
	if e == nil {
		return nil
	}
	return e.Library.Close()
}

// Put makes a new block with one value on top of the last one, and returns it.
func (e *Engine) Put(value []byte) (*record.Block, error) {
	e.Last = nil
	// The background context, since a put must not be interrupted.
	if err := e.Library.Put(context.Background(), elementKey, value); err != nil {
		return nil, err
	}
	if e.Last == nil || e.dirty {
		return nil, errors.New("go-ds-crdt made no block")
	}
	return e.Last, nil
}

// dagService takes the blocks that go-ds-crdt makes. It never asks for one.
type dagService struct {
	ipld.DAGService
	e *Engine
}

func (d dagService) Add(_ context.Context, n ipld.Node) error {
	b, err := record.ParseBlock(n.RawData())
	if err != nil {
		return fmt.Errorf("own block: %w", err)
	}
	d.e.Last = b
	return nil
}

func (dagService) Get(_ context.Context, c cid.Cid) (ipld.Node, error) {
	return nil, ipld.ErrNotFound{Cid: c}
}

// scratch is the datastore under go-ds-crdt. The library reads its heads once, at start, and keeps them in memory. All
// else that it writes is dropped: the turn stores the block.
type scratch struct {
	e   *Engine
	top *record.Block
}

const (
	nsHeads     = "/c/h"
	nsProcessed = "/c/b/"
	nsDirty     = "/c/d"
)

func (s scratch) Query(_ context.Context, q query.Query) (query.Results, error) {
	var heads []query.Entry
	if q.Prefix == nsHeads {
		name := dshelp.MultihashToDsKey(s.top.Digest.CID()[2:]).String()
		heads = []query.Entry{{Key: nsHeads + name, Value: binary.AppendUvarint(nil, s.top.Priority)}}
	}
	return query.ResultsWithEntries(q, heads), nil
}

// Has reports that every block is processed: go-ds-crdt asks only for what its own new block links to.
func (s scratch) Has(_ context.Context, k ds.Key) (bool, error) {
	return strings.HasPrefix(k.String(), nsProcessed), nil
}

func (s scratch) Put(_ context.Context, k ds.Key, _ []byte) error {
	s.e.dirty = s.e.dirty || k.String() == nsDirty
	return nil
}

func (scratch) Get(context.Context, ds.Key) ([]byte, error)  { return nil, ds.ErrNotFound }
func (scratch) GetSize(context.Context, ds.Key) (int, error) { return 0, ds.ErrNotFound }
func (scratch) Delete(context.Context, ds.Key) error         { return nil }
func (scratch) Sync(context.Context, ds.Key) error           { return nil }
func (scratch) Close() error                                 { return nil }

// crdtLog sends go-ds-crdt's lines to slog; its routine lines at debug level.
type crdtLog struct{ log *slog.Logger }

func (l crdtLog) Debug(...any)              {}
func (l crdtLog) Debugf(string, ...any)     {}
func (l crdtLog) Info(...any)               {}
func (l crdtLog) Infof(string, ...any)      {}
func (l crdtLog) Warn(a ...any)             { l.log.Warn("go-ds-crdt", "text", fmt.Sprint(a...)) }
func (l crdtLog) Warnf(f string, a ...any)  { l.log.Warn("go-ds-crdt", "text", fmt.Sprintf(f, a...)) }
func (l crdtLog) Error(a ...any)            { l.log.Error("go-ds-crdt", "text", fmt.Sprint(a...)) }
func (l crdtLog) Errorf(f string, a ...any) { l.log.Error("go-ds-crdt", "text", fmt.Sprintf(f, a...)) }
func (l crdtLog) Panic(a ...any)            { panic(fmt.Sprint(a...)) }
func (l crdtLog) Panicf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }
func (l crdtLog) Fatal(a ...any)            { panic(fmt.Sprint(a...)) }
func (l crdtLog) Fatalf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }
