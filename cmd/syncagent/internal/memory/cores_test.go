package memory

import (
	"runtime"
	"testing"
)

func TestFewCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		variable  string
		has, want int
	}{{"", 8, 2}, {"", 1, 1}, {"8", 8, 8}} {
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(c.has)
		FewCores()
		if got := runtime.GOMAXPROCS(0); got != c.want {
			t.Errorf("%d cores and GOMAXPROCS=%s: it uses %d, want %d", c.has, c.variable, got, c.want)
		}
	}
}
