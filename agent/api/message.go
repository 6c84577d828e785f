package api

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// MessageJSON is a message of the API as the command line prints it for programs. Its keys are the names of the fields, so all of
// them are released. Unlike protojson it writes numbers as numbers, enum values as lower-case words, lists that are never null, and null
// for what is unknown.
type MessageJSON struct{ proto.Message }

// MarshalJSON implements json.Marshaler.
func (m MessageJSON) MarshalJSON() ([]byte, error) {
	of := m.ProtoReflect()
	out := bytes.NewBufferString("{")
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	for i := range of.Descriptor().Fields().Len() {
		f := of.Descriptor().Fields().Get(i)
		if i > 0 {
			out.WriteByte(',')
		}
		out.WriteString(`"` + f.TextName() + `":`)
		if err := encoder.Encode(fieldValue(of, f)); err != nil {
			return nil, err
		}
	}
	out.WriteByte('}')
	return out.Bytes(), nil
}

func fieldValue(of protoreflect.Message, f protoreflect.FieldDescriptor) any {
	if f.HasPresence() && !of.Has(f) {
		return nil
	}
	if f.IsMap() {
		out := map[string]any{}
		for key, v := range of.Get(f).Map().Range {
			out[key.String()] = singleValue(f.MapValue(), v)
		}
		return out
	}
	if !f.IsList() {
		return singleValue(f, of.Get(f))
	}
	list := of.Get(f).List()
	out := make([]any, list.Len())
	for i := range out {
		out[i] = singleValue(f, list.Get(i))
	}
	return out
}

func singleValue(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case f.Enum() != nil:
		return EnumWord(f.Enum(), v.Enum())
	case f.Message() == nil:
		return v.Interface()
	}
	one := v.Message().Interface()
	if t, ok := one.(*timestamppb.Timestamp); ok {
		return t.AsTime().Format(time.RFC3339)
	}
	return MessageJSON{one}
}

// EnumWord returns the name of an enum value without that of its type, in lower case; empty if it is unspecified.
func EnumWord(of protoreflect.EnumDescriptor, n protoreflect.EnumNumber) string {
	v := of.Values().ByNumber(n)
	if v == nil || n == 0 {
		return ""
	}
	prefix := strings.TrimSuffix(string(of.Values().ByNumber(0).Name()), "UNSPECIFIED")
	return strings.ToLower(strings.TrimPrefix(string(v.Name()), prefix))
}
