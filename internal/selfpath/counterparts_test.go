package selfpath

import (
	"slices"
	"testing"
)

func TestCounterpartsExchangeEachOccurrenceOfTheName(t *testing.T) {
	for path, want := range map[string][]string{
		"/shared":       nil,
		"/certs/db.pem": {"/certs/web.pem"},
		"/db/db":        {"/web/db", "/db/web", "/web/web"},
	} {
		if got := Counterparts(path, "db", "web"); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}
