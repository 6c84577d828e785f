// Package testslow marks the tests that `make test` leaves to `make test-all`.
package testslow

import "testing"

// Mark skips the test under -short. It is for tests that compute for about a second, or wait for ten.
func Mark(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: make test-all runs it")
	}
}
