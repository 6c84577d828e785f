package disk

import (
	"reflect"
	"testing"
	"unsafe"
)

func TestHookIsInstalled(t *testing.T) {
	if errNoHook != nil {
		t.Fatal(errNoHook)
	}
}

// TestHookLeavesAnotherLayoutAlone plays other versions of golang.org/x/sys.
func TestHookLeavesAnotherLayoutAlone(t *testing.T) {
	type words struct{ w [8]uintptr }
	realMmap, realMunmap := *(*uintptr)(unsafe.Pointer(&systemMmap)), *(*uintptr)(unsafe.Pointer(&mapper.munmap))
	at := unsafe.Offsetof(mapper.mmap) / unsafe.Sizeof(realMmap)
	with := func(from uintptr, values ...uintptr) *words {
		w := new(words)
		copy(w.w[from:], values)
		return w
	}
	for name, w := range map[string]*words{
		"the variable is gone":     nil,
		"a field more":             with(at+1, realMmap, realMunmap),
		"another order":            with(at, realMunmap, realMmap),
		"numbers":                  with(at, 1<<30+8, 1<<30+16),
		"Mmap does not go through": with(at, realMmap, realMunmap),
	} {
		var before words
		if w != nil {
			before = *w
		}
		if err := installHook((*mmapper)(unsafe.Pointer(w))); err == nil || w != nil && *w != before {
			t.Errorf("%s: error %v, memory %v", name, err, w)
		}
	}
}

func TestPrivateFieldIsVerified(t *testing.T) {
	type inner struct{ count int }
	v := reflect.ValueOf(&struct{ in, none *inner }{in: &inner{7}})
	if p := privateField[int](v, "in", "count"); p == nil || *p != 7 {
		t.Errorf("the field is not found: %v", p)
	}
	if privateField[string](v, "in", "count") != nil || privateField[int](v, "in", "gone") != nil || privateField[int](v, "none", "count") != nil {
		t.Error("a field of another type, or none, is taken")
	}
}
