package server

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	apiv1 "syncagent/agent/api/v1"
)

// publicFields are what callers see of a status that may not control the agent. None may name a path of the store.
var publicFields = strings.Fields(`
	name peer_id network version uptime_s ready entries view_digest block_digest blocks heads pending missing_entries
	withheld_entries policy_serial policy_hash disk_free disk_used paused not_synced
	alarms alarms.code alarms.since alarms.hint alarms.cause alarms.name alarms.position
	peers peers.peer_id peers.alias peers.name peers.version peers.connected peers.addr peers.error peers.lag_blocks peers.equal
	peers.last_sync_s peers.rtt_ms peers.clock_skew_ms peers.policy_serial
	mirrors mirrors.name mirrors.mode mirrors.state mirrors.cause mirrors.files mirrors.pending
	triggers triggers.runs triggers.last_exit triggers.pending
	indexes indexes.name indexes.entries indexes.values indexes.left_out indexes.ready`)

// TestPublicStatus walks through all fields of a status, those to come included: only publicFields are shown to callers that
// may not control the agent, by the API and on the status page.
func TestPublicStatus(t *testing.T) {
	whole := &apiv1.StatusResponse{}
	fill(whole.ProtoReflect(), "")
	all, public := fieldsOf(whole.ProtoReflect(), ""), fieldsOf(publicStatus(whole).ProtoReflect(), "")
	for _, field := range all {
		if got, want := slices.Contains(public, field), slices.Contains(publicFields, field); got != want {
			t.Errorf("%s is shown: %t, want %t", field, got, want)
		}
	}
	page := shownPage(t, publicStatus(whole), false)
	for _, field := range all {
		if !slices.Contains(publicFields, field) && strings.Contains(page, field) {
			t.Errorf("%s is on the status page", field)
		}
	}
	if len(all) <= len(publicFields) || !strings.Contains(shownPage(t, whole, true), "mirrors.dir") {
		t.Errorf("fields were not filled: %v", all)
	}
}

// shownPage returns the text of the status page.
func shownPage(t *testing.T, s *apiv1.StatusResponse, names bool) string {
	t.Helper()
	v := newPageData(s, nil)
	v.Names = names
	html, err := v.render("page")
	if err != nil {
		t.Fatal(err)
	}
	return string(html)
}

// fill sets every field of a message and of those in it, strings to the path of their field.
func fill(m protoreflect.Message, above string) {
	value := func(f protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
		switch f.Kind() {
		case protoreflect.MessageKind:
			fill(empty.Message(), above+string(f.Name())+".")
			return empty
		case protoreflect.StringKind:
			return protoreflect.ValueOfString(above + string(f.Name()))
		case protoreflect.BoolKind:
			return protoreflect.ValueOfBool(true)
		case protoreflect.EnumKind:
			return protoreflect.ValueOfEnum(1)
		case protoreflect.Int32Kind:
			return protoreflect.ValueOfInt32(1)
		case protoreflect.Uint32Kind:
			return protoreflect.ValueOfUint32(1)
		case protoreflect.Int64Kind:
			return protoreflect.ValueOfInt64(1)
		case protoreflect.Uint64Kind:
			return protoreflect.ValueOfUint64(1)
		case protoreflect.DoubleKind:
			return protoreflect.ValueOfFloat64(1)
		}
		panic("fill cannot set a " + f.Kind().String())
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch {
		case f.IsList():
			list := m.Mutable(f).List()
			list.Append(value(f, list.NewElement()))
		case f.IsMap():
			entries := m.Mutable(f).Map()
			entries.Set(value(f.MapKey(), protoreflect.Value{}).MapKey(), value(f.MapValue(), entries.NewValue()))
		default:
			m.Set(f, value(f, m.NewField(f)))
		}
	}
}

// fieldsOf returns the paths of the fields that are set. Messages of other packages, such as times, are one field.
func fieldsOf(m protoreflect.Message, above string) (paths []string) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		path := above + string(f.Name())
		paths = append(paths, path)
		if f.Message() == nil || f.IsMap() || f.Message().ParentFile() != m.Descriptor().ParentFile() {
			return true
		}
		if f.IsList() {
			v = v.List().Get(0)
		}
		paths = append(paths, fieldsOf(v.Message(), path+".")...)
		return true
	})
	return paths
}
