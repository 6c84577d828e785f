package kv

import (
	"cmp"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Labels converts items to messages that name their authors. It caches the names, because a list has many entries of few authors.
// An author that was revoked or removed keeps its name. Without a policy, authors have no aliases. It is for one goroutine.
type Labels struct {
	Policy *acl.Policy
	known  map[record.PublicKey]label
}

type label struct{ id, alias string }

func (l *Labels) of(k record.PublicKey) label {
	if known, ok := l.known[k]; ok {
		return known
	}
	n := label{id: k.String()}
	if l.Policy != nil {
		n.alias = l.Policy.AuthorName(k)
	}
	if l.known == nil || len(l.known) >= 1024 {
		l.known = map[record.PublicKey]label{}
	}
	l.known[k] = n
	return n
}

// Name returns the alias of a key, or its peer ID if it has none.
func (l *Labels) Name(k record.PublicKey) string {
	n := l.of(k)
	return cmp.Or(n.alias, n.id)
}

// EntryOf returns the message for an item, which shares the item's value. The policy names its author; it may be nil.
func EntryOf(i *crdtstore.Item, p *acl.Policy) *apiv1.Entry {
	l := Labels{Policy: p}
	return l.Entry(i)
}

// Entry is EntryOf for one of many items.
func (l *Labels) Entry(i *crdtstore.Item) *apiv1.Entry {
	var renewed *timestamppb.Timestamp
	if !i.Renewed.IsZero() {
		renewed = timestamppb.New(i.Renewed)
	}
	if i.Version.IsZero() { // what removed a path may have no version and no author
		return &apiv1.Entry{Path: i.Path, Deleted: i.Deleted, Renewed: renewed}
	}
	author := l.of(i.Author)
	e := &apiv1.Entry{
		Path:    i.Path,
		Version: i.Version.String(),
		Hlc:     i.Version.HLC.String(),
		Author:  author.id,
		Alias:   author.alias,
		Size:    i.Size,
		Deleted: i.Deleted,
		Value:   i.Value,
		Repeats: i.Repeats,
		Renewed: renewed,
	}
	e.Registration, e.Recognised, e.Reload = i.Registration, i.Recognised, i.Reload
	if i.Chunks != nil {
		e.Large, e.LargeId = true, largeID(i)
	}
	if i.Mode != 0 {
		mode := uint32(i.Mode)
		e.Mode = &mode
	}
	if !i.Expires.IsZero() {
		e.Expires = timestamppb.New(i.Expires)
	}
	return e
}

var eventTypes = map[crdtstore.EventType]apiv1.EventType{
	crdtstore.EventPut:    apiv1.EventType_EVENT_TYPE_PUT,
	crdtstore.EventDelete: apiv1.EventType_EVENT_TYPE_DELETE,
	crdtstore.EventSynced: apiv1.EventType_EVENT_TYPE_SYNCED,
	crdtstore.EventReset:  apiv1.EventType_EVENT_TYPE_RESET,
	crdtstore.EventPolicy: apiv1.EventType_EVENT_TYPE_POLICY,
}

func (l *Labels) event(e *crdtstore.Event) *apiv1.Event {
	out := &apiv1.Event{Type: eventTypes[e.Type], Cursor: e.Cursor, More: e.More}
	if e.Type == crdtstore.EventPut || e.Type == crdtstore.EventDelete {
		out.Entry = l.Entry(&e.Item)
		out.Entry.Deleted = e.Type == crdtstore.EventDelete
	}
	return out
}
