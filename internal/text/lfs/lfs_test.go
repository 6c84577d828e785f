package lfs

import (
	"strings"
	"testing"
)

func TestOnlyTheExactFormatIsAPointer(t *testing.T) {
	oid := "oid sha256:" + strings.Repeat("4d", 32) + "\n"
	pointer := version + oid + "size 12\n"
	for content, want := range map[string]bool{
		pointer: true,
		version + "ext-0-foo sha256:ff\n" + oid + "size 12\n": true,

		"":                                     false,
		version + oid:                          false,
		version + "size 12\n":                  false,
		"An example:\n" + pointer:              false,
		pointer + "\nThat is a pointer.\n":     false,
		pointer + strings.Repeat("x y\n", 256): false,
	} {
		if got := IsPointer([]byte(content)); got != want {
			t.Errorf("%q: got %v, want %v", content, got, want)
		}
	}
}
