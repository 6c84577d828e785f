package doctor

import (
	"errors"
	"os"
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

func TestOverlappingServicesGetAWarning(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	err := errors.Join(os.MkdirAll(dir+"/ssh/keys", 0o700), os.Mkdir(dir+"/ssh2", 0o700), os.WriteFile(dir+"/ssh/file", nil, 0o600), os.Symlink("ssh", dir+"/link"))
	if err != nil {
		t.Fatal(err)
	}
	for other, warnings := range map[string]int{"/ssh/keys": 1, "/link/keys": 1, "/ssh": 1, "": 1, "/ssh/file": 0, "/ssh2": 0} {
		var d diagnosis
		d.overlaps([]*apiv1.Mirror{{Dir: dir + "/ssh", Service: "a"}, {Dir: dir + other, Service: "b"}})
		if len(d.findings) != warnings {
			t.Errorf("%s: %v", other, d.findings)
		}
	}
}
