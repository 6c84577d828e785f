package convert

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
)

// exportGuest exports one private value as ssh/guest, and returns the directory ssh.
func exportGuest(t *testing.T, expires time.Time) string {
	t.Helper()
	name := t.TempDir()
	root, err := os.OpenRoot(name)
	if err != nil {
		t.Fatal(err)
	}
	out := ToDir(root)
	e := &apiv1.Entry{Mode: new(uint32(0o640)), Expires: timestamppb.New(expires)}
	if err := errors.Join(out.Write("ssh/guest", e, strings.NewReader("key")), out.Close(), root.Close()); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(name, "ssh")
}

func TestImportOfAnExportedFileWithAnExpiry(t *testing.T) {
	future, past := time.Now().Add(time.Hour), time.Now().Add(-time.Hour)
	tests := []struct {
		name    string
		expires time.Time
		files   map[string]string // that are replaced, and so lose their attributes
		inPlace string            // the new content of the file, which keeps its attribute
		want    Value
		leftOut string
	}{
		{name: "copied", expires: future, files: map[string]string{"guest": "key"}, want: Value{Expires: future}},
		{name: "edited", expires: future, files: map[string]string{"guest": "other"}, want: Value{Expires: future}},
		{name: "expired", expires: past, want: Value{Expires: past, Remark: Expired}},
		{name: "expired and edited", expires: past, inPlace: "other", want: Value{Expires: past}, leftOut: "has changed"},
		{name: "expired and replaced", expires: past, files: map[string]string{"guest": "key"}, want: Value{Expires: past}, leftOut: "may be older"},
		{name: "made permanent", expires: past, files: map[string]string{expiryList: `{"name":"guest","expires":""}`}},
		{name: "damaged list", expires: future, files: map[string]string{expiryList: `{"name":"gu`}, leftOut: "no valid list"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			ssh := exportGuest(t, test.expires)
			if _, err := unix.Getxattr(filepath.Join(ssh, "guest"), expiryAttribute, nil); err != nil && test.files == nil {
				t.Skipf("the file has no attribute: %v", err)
			}
			if test.inPlace != "" {
				if err := os.WriteFile(filepath.Join(ssh, "guest"), []byte(test.inPlace), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for name, text := range test.files {
				name = filepath.Join(ssh, name)
				if err := errors.Join(os.Remove(name), os.WriteFile(name, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			dir, err := OpenDir(ssh, false)
			if err != nil {
				t.Fatal(err)
			}
			defer dir.Close()
			var got Value
			if err := dir.File("guest", func(v *Value) error { got = *v; return nil }); err != nil {
				t.Fatal(err)
			}
			if !got.Expires.Equal(test.want.Expires) || got.Remark != test.want.Remark {
				t.Errorf("expires at %v with the remark %q, want %v and %q", got.Expires, got.Remark, test.want.Expires, test.want.Remark)
			}
			if (got.LeftOut != nil) != (test.leftOut != "") || (got.LeftOut != nil && !strings.Contains(got.LeftOut.Error(), test.leftOut)) {
				t.Errorf("left out: %v, want %q", got.LeftOut, test.leftOut)
			}
		})
	}
}

func TestListOfExpiriesIsAsPrivateAsItsFiles(t *testing.T) {
	info, err := os.Stat(filepath.Join(exportGuest(t, time.Now()), expiryList))
	if err != nil {
		t.Fatal(err)
	}
	if want := fs.FileMode(0o640); info.Mode() != want {
		t.Errorf("mode %v, want %v", info.Mode(), want)
	}
}
