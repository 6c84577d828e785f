package convert

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
)

func TestDirectoryKeepsAnExpiryOrLeavesTheValueOut(t *testing.T) {
	name := t.TempDir()
	root, rootErr := os.OpenRoot(name)
	dir, dirErr := OpenDir(name, false)
	if err := errors.Join(rootErr, dirErr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = root.Close(), dir.Close() })
	expires := time.Now().Add(time.Hour)
	want := 1
	err := ToDir(root).Write("guest", &apiv1.Entry{Mode: new(uint32(0o400)), Expires: timestamppb.New(expires)}, strings.NewReader("key"))
	if _, unfit := errors.AsType[UnfitError](err); unfit { // no extended attributes
		want = 0
	} else if err != nil {
		t.Fatal(err)
	}
	err = dir.Read(func(v *Value) error {
		if !v.Expires.Equal(expires) {
			t.Errorf("%s expires at %v, want %v", v.Name, v.Expires, expires)
		}
		return nil
	})
	if err != nil || dir.Count() != want {
		t.Errorf("%d files, want %d: %v", dir.Count(), want, err)
	}
}
