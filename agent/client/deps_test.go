package client

import (
	"os/exec"
	"strings"
	"testing"
)

// A program that only talks to agents neither links nor downloads their store or their network. `go mod tidy` downloads what the tests
// of all linked packages import, too.
func TestClientNeedsNoStoreAndNoNetwork(t *testing.T) {
	linked := goList(t, "-deps", "-f", "{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}", ".")
	for _, dep := range goList(t, append([]string{"-deps", "-test"}, linked...)...) {
		for _, heavy := range []string{"dgraph-io/badger", "ipfs/", "libp2p/", "multiformats/"} {
			if strings.Contains(dep, heavy) {
				t.Errorf("the client, a package below it or one of their tests imports %s", dep)
			}
		}
	}
}

func goList(t *testing.T, args ...string) []string {
	t.Helper()
	out, err := exec.Command("go", append([]string{"list"}, args...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(out))
}
