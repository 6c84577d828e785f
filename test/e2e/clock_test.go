package e2e

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

// wallEpoch is the number of seconds that time.Now adds to the system's time: from 1885, where its own count begins, to 1970.
// Another number there moves the wall clock of the whole process, libraries included, and leaves its monotonic clock alone.
const wallEpoch = 2682288000

// wallClock is the place of wallEpoch in the program.
type wallClock struct {
	code            []byte
	offset, address int64 // in the file, and in a process
}

func epochOff(by time.Duration) []byte {
	return binary.LittleEndian.AppendUint32(nil, uint32(wallEpoch+int64(by/time.Second)))
}

func findWallClock(t *testing.T) wallClock {
	t.Helper()
	if runtime.GOARCH != "amd64" {
		t.Skip("other processors do not have the number in one piece")
	}
	code, err := os.ReadFile(process.Program)
	if err != nil {
		t.Fatal(err)
	}
	file, err := elf.NewFile(bytes.NewReader(code))
	if err != nil {
		t.Fatal(err)
	}
	text := file.Section(".text")
	instructions := code[text.Offset:][:text.Size]
	if n := bytes.Count(instructions, epochOff(0)); n != 1 {
		t.Fatalf("the program has the epoch of time.Now %d times, want once", n)
	}
	at := int64(bytes.Index(instructions, epochOff(0)))
	return wallClock{code, int64(text.Offset) + at, int64(text.Addr) + at}
}

// program returns a copy of the program whose clock is off.
func (c wallClock) program(t *testing.T, by time.Duration) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "syncagent")
	if err := os.WriteFile(name, slices.Concat(c.code[:c.offset], epochOff(by), c.code[c.offset+4:]), 0o700); err != nil {
		t.Fatal(err)
	}
	return name
}

// correct sets the clock of a running agent right, as a time service does.
func (c wallClock) correct(t *testing.T, h *process.Host) {
	t.Helper()
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", h.Agent.Process.Pid), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	if _, err := memory.WriteAt(epochOff(0), c.address); err != nil {
		t.Fatal(err)
	}
}

// TestAnyClock: a host whose clock is decades off connects by either transport, replicates and raises clock-off. It heals without a
// restart when its clock is set.
func TestAnyClock(t *testing.T) {
	clock := findWallClock(t)
	for name, by := range map[string]time.Duration{"1970": -time.Since(time.Unix(60, 0)), "a year ahead": 365 * 24 * time.Hour} {
		program := clock.program(t, by) // before the tests run in parallel: a file that is being written cannot be started
		for i, transport := range []string{"TCP", "QUIC"} {
			t.Run(name+" by "+transport, func(t *testing.T) {
				t.Parallel()
				hosts := process.NewHosts(t, "right", "wrong")
				for _, h := range hosts {
					h.Listen = h.Listen[i : i+1]
				}
				right, wrong := hosts[0], hosts[1]
				f := process.Join(t, hosts...)
				f.StartWith(process.Everything)
				right.MustPut("/first", "0") // tells the host that its clock is behind, and not its agent time ahead
				f.Converge()
				wrong.Stop()
				right.MustPut("/before", "1")
				wrong.Program = program
				wrong.Start()
				process.Eventually(t, func() error { return wrong.Shows("/before", "1") })
				right.MustPut("/while", "2")
				process.Eventually(t, func() error { return wrong.Shows("/while", "2") })
				process.Eventually(t, func() error { return alarmsAre(wrong, "clock-off") })

				clock.correct(t, wrong)
				right.Stop() // a new connection needs the certificate that was made by the wrong clock
				right.Start()
				f.Connect()
				process.Eventually(t, func() error { return alarmsAre(wrong) })
				wrong.MustPut("/after", "3")
				process.Eventually(t, func() error { return right.Shows("/after", "3") })
				process.Eventually(t, func() error { return alarmsAre(right) })
			})
		}
	}
}

// TestNewHostIn1970: with no write of another host to go by, a host stores what it gets and shows it when its clock is set.
func TestNewHostIn1970(t *testing.T) {
	clock := findWallClock(t)
	program := clock.program(t, -time.Since(time.Unix(60, 0)))
	t.Parallel()
	f := process.NewFleet(t, "right", "wrong")
	right, wrong := f.Hosts[0], f.Hosts[1]
	wrong.Program = program
	f.StartWith(process.Everything)
	right.Must("put", "/a", "1", "--wait", "all", "--timeout", process.Patience.String())
	process.Eventually(t, func() error { return alarmsAre(wrong, "clock-off") })
	if s := wrong.Status(); !s.GetNotSynced() || !strings.Contains(strings.Join(s.GetJoining(), " "), "set the clock") {
		t.Errorf("it hides the values, and does not wait for its clock: %v", s)
	}
	clock.correct(t, wrong)
	process.Eventually(t, func() error {
		if wrong.Status().GetNotSynced() {
			return fmt.Errorf("%s is still new", wrong.Name)
		}
		return nil
	})
	if err := wrong.Shows("/a", "1"); err != nil {
		t.Error(err)
	}
	process.Eventually(t, func() error { return alarmsAre(wrong) })
}

func alarmsAre(h *process.Host, codes ...string) error {
	alarms := h.Status().GetAlarms()
	if !slices.EqualFunc(alarms, codes, func(a *apiv1.Alarm, code string) bool { return a.GetCode() == code }) {
		return fmt.Errorf("%s has the alarms %v, want %v", h.Name, alarms, codes)
	}
	return nil
}
