package host

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"

	"syncagent/internal/pause"
)

// Notify sends a state such as "READY=1" to the service manager, see sd_notify(3). Without one it does nothing.
// Errors are not reported: the service manager notices what it missed, and nobody else could do anything about them.
func Notify(state string) {
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: address, Net: "unixgram"}) // "@": abstract
	if err != nil {
		return
	}
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write([]byte(state))
	_ = conn.Close()
}

// watchdogInterval returns how often the service manager wants to hear from this process; 0 if it does not.
func watchdogInterval() time.Duration {
	if pid := os.Getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	usec, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	if err != nil || usec <= 0 {
		return 0
	}
	return time.Duration(usec) * time.Microsecond
}

// Watchdog tells the service manager that this process is alive, if it wants to hear that, until ctx ends. It is silent while
// hangs reports true: then the service manager restarts the process.
func Watchdog(ctx context.Context, hangs func() bool) error {
	interval := watchdogInterval()
	if interval == 0 {
		return nil
	}
	for {
		next := interval / 60 // soon, or a series of slow steps looks like one that never ends
		if !hangs() {
			Notify("WATCHDOG=1")
			next = interval / 3
		}
		if !pause.For(ctx, next) {
			return nil
		}
	}
}
