//go:build linux && !client

package hostcmd

import (
	"strings"
	"testing"
)

func TestServerCertificateHasTheShortName(t *testing.T) {
	for name, want := range map[string]string{
		"web1":                  "web1 localhost",
		"web1.corp.test":        "web1.corp.test web1 localhost",
		"localhost":             "localhost",
		"localhost.localdomain": "localhost.localdomain localhost",
		"10.0.0.5":              "10.0.0.5 localhost",
	} {
		if got := strings.Join(namesOfHost(name), " "); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
