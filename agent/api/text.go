package api

import (
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"syncagent/internal/text/printable"
)

// RepairText spells out what is not UTF-8 in the strings of a message, such as a file name in Latin-1 in an error. Protobuf refuses to
// encode the whole message otherwise. A valid message is only read, so it may share parts with others.
func RepairText(m proto.Message) { repairText(m.ProtoReflect()) }

func repairText(m protoreflect.Message) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsMap(), f.Kind() != protoreflect.StringKind && f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				if text, repaired := repairValue(f, v.List().Get(i)); repaired {
					v.List().Set(i, text)
				}
			}
		default:
			if text, repaired := repairValue(f, v); repaired {
				m.Set(f, text)
			}
		}
		return true
	})
}

// repairValue repairs a message in place, and returns the replacement of a string that needs one.
func repairValue(f protoreflect.FieldDescriptor, v protoreflect.Value) (text protoreflect.Value, repaired bool) {
	if f.Message() != nil {
		repairText(v.Message())
		return v, false
	}
	if utf8.ValidString(v.String()) {
		return v, false
	}
	return protoreflect.ValueOfString(printable.Text(v.String())), true
}
