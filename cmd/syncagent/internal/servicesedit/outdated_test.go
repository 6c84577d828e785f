package servicesedit

import (
	"testing"

	"syncagent/agent/services"
)

// Release 0.9.0 signs a copy with its line `# parent`.
func TestCopyNamesOnlyItsOwnParent(t *testing.T) {
	signed := &services.Signed{Text: []byte("{}\n# parent serial 1\n"), Serial: 2}
	if parent := sourceOf(copyOf(signed)).parent; parent != 2 {
		t.Errorf("the copy of serial 2 has the parent %d", parent)
	}
}
