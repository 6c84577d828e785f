package disk

import (
	"reflect"
	"unsafe"
)

// A program that embeds an agent chooses its own version of badger. The private fields that this package uses only save memory, so it
// does without one that is gone or has another type.

// fieldOf follows field names through structs and pointers to them. The result is not valid if there is no such field.
func fieldOf(v reflect.Value, names ...string) reflect.Value {
	for _, name := range names {
		v = reflect.Indirect(v)
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		v = v.FieldByName(name)
	}
	return v
}

// privateField returns the address of such a field, or nil unless it is there and has type T.
func privateField[T any](v reflect.Value, names ...string) *T {
	v = fieldOf(v, names...)
	if !v.CanAddr() || v.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(unsafe.Pointer(v.UnsafeAddr())) //nolint:gosec // the type is verified
}
