package convert

import (
	"strings"
	"testing"
)

func TestYAMLErrorNamesAnOddSpace(t *testing.T) {
	for text, want := range map[string]string{
		"kind: Secret\ndata:\n\ta: b\n":                      "line 3 has a tab",
		"kind: Secret\ndata:\n  a: b\n  c:\u00a0d\n  e: f\n": "line 4 has a no-break space",
	} {
		plain := Read(strings.NewReader(text), "yaml", func(*Value) error { return nil })
		_, _, kube := kubeObjects([]byte(text))
		for _, err := range []error{plain, kube} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v, want %q", text, err, want)
			}
		}
	}
}
