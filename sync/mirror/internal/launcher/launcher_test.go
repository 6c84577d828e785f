package launcher

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"reflect"
	"testing"
)

func TestViewArrivesWholeAndLeavesTheInputOfTheCheck(t *testing.T) {
	want := &View{
		Dir: "/etc/app", Next: "next", Memory: "/memory", Put: map[string]string{"a\nb": "1", "\xff": "2"}, Gone: []string{"3", "d/e"},
		LiveLink: "data", Links: []string{}, Staging: []string{"next"}, Retired: []string{"old"}, Mounts: []string{"m"},
	}
	input := bytes.NewBuffer(append(want.Encode(), "/p/a\n"...))
	got, err := readView(input)
	if err != nil || !reflect.DeepEqual(got, want) || input.String() != "/p/a\n" {
		t.Errorf("%+v, %v; the check gets %q", got, err, input)
	}
}

func TestProgramIsFoundAsByPackageExec(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	err := errors.Join(
		os.MkdirAll("folder/check", 0o700), os.Mkdir("data", 0o700), os.WriteFile("data/check", nil, 0o600), os.WriteFile("check", nil, 0o700),
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, list := range []string{dir, dir + "/folder:" + dir + "/data:" + dir, dir + "/data", ":" + dir, ".", ""} {
		t.Setenv("PATH", list)
		for _, name := range []string{"check", "./check", "other"} {
			want, wantErr := exec.LookPath(name)
			got, err := lookPath(name, list)
			if (err == nil) != (wantErr == nil) || (err == nil && got != want) {
				t.Errorf("%s in %q: %q, %v; want %q, %v", name, list, got, err, want, wantErr)
			}
		}
	}
}
