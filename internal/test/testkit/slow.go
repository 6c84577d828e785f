package testkit

import "testing"

// Slow skips the test under -short. It is for tests that compute for about a second, or wait for ten.
func Slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: make test-all runs it")
	}
}
