package host

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// TestWatchdogIsSilentWhileTheDiskHangs holds that the service manager hears of an agent only when its disk answers.
func TestWatchdogIsSilentWhileTheDiskHangs(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "n")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	t.Setenv("WATCHDOG_PID", "")
	t.Setenv("WATCHDOG_USEC", "3000")
	ctx, stop := context.WithCancel(t.Context())
	looks := 0
	hangs := func() bool {
		looks++
		if looks == 5 {
			stop()
		}
		return looks < 5
	}
	if err := Watchdog(ctx, hangs); err != nil || looks < 5 {
		t.Fatalf("ended after %d looks: %v", looks, err)
	}
	Notify("END=1")
	signs, buffer := 0, make([]byte, 100)
	for n := 0; string(buffer[:n]) != "END=1"; signs++ {
		n, err = conn.Read(buffer)
		if err != nil {
			t.Fatal(err)
		}
	}
	if want := looks - 4; signs-1 != want {
		t.Errorf("%d signs of life, while the disk answered at %d looks", signs-1, want)
	}
}

func TestWatchdogSpeaksBetweenSlowSteps(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	t.Setenv("WATCHDOG_PID", "")
	t.Setenv("WATCHDOG_USEC", "60000000")
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
		defer stop()
		began, lastSign := time.Now(), time.Now()
		hangs := func() bool { // half of the time
			if silence := time.Since(lastSign); silence >= time.Minute {
				t.Fatalf("silent for %s", silence)
			}
			if time.Since(began)%(20*time.Second) < 10*time.Second {
				return true
			}
			lastSign = time.Now()
			return false
		}
		if err := Watchdog(ctx, hangs); err != nil {
			t.Fatal(err)
		}
	})
}

// TestNotifyGivesUpOnAFullSocket holds that a service manager which reads nothing cannot keep the agent from stopping.
func TestNotifyGivesUpOnAFullSocket(t *testing.T) {
	socket := &net.UnixAddr{Name: filepath.Join(t.TempDir(), "n"), Net: "unixgram"}
	manager, err := net.ListenUnixgram(socket.Net, socket)
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	for full := false; !full; { // each sender is new, so that its own buffer is not the limit
		sender, err := net.DialUnix(socket.Net, nil, socket)
		if err != nil {
			t.Fatal(err)
		}
		raw, _ := sender.SyscallConn()
		_ = raw.Control(func(fd uintptr) { _, err = syscall.Write(int(fd), []byte("WATCHDOG=1")) })
		sender.Close()
		full = errors.Is(err, syscall.EAGAIN)
		if err != nil && !full {
			t.Fatal(err)
		}
	}
	t.Setenv("NOTIFY_SOCKET", socket.Name)
	Notify("STOPPING=1")
}
