package host

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"syncagent/internal/sys/pause"
)

// Notify sends a state such as "READY=1" to the service manager, see sd_notify(3). Without one it does nothing.
// Errors are not reported: the service manager notices what it missed, and nobody else could do anything about them.
//
// It gives up after a second. daemon.SdNotify would block for as long as the socket is full, and keep the agent from stopping.
func Notify(state string) {
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return
	}
	conn, err := net.Dial("unixgram", address) //nolint:gosec // the service manager names its own socket
	if err != nil {
		return
	}
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write([]byte(state))
	_ = conn.Close()
}

// Watchdog tells the service manager that this process is alive, if it wants to hear that, until ctx ends. It is silent while
// hangs reports true: then the service manager restarts the process.
func Watchdog(ctx context.Context, hangs func() bool) error {
	interval, _ := daemon.SdWatchdogEnabled(false) // 0 after an error, too
	if interval == 0 {
		return nil
	}
	for {
		next := interval / 60 // soon, or a series of slow steps looks like one that never ends
		if !hangs() {
			Notify("WATCHDOG=1")
			next = pause.ToBeat(interval / 3)
		}
		if !pause.For(ctx, next) {
			return nil
		}
	}
}
