package memory

import (
	"os"
	"runtime"
)

// serviceCores is enough for a service, which mostly waits for its agent, the disk or a command. With one core, its other goroutines
// would stand still whenever a system call begins to block.
const serviceCores = 2

// FewCores keeps a service as small on a large host as on a small one. For each core that it uses, the runtime has a thread, a worker
// of the collector, and partly filled blocks of every size. The operator's own GOMAXPROCS wins.
//
// It also sets a number that is small already. Otherwise the runtime would read the limits of the process again at each wake-up.
func FewCores() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), serviceCores))
	}
}
