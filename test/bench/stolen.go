package main

import (
	"fmt"
	"os"
)

// ticks count the time of all cores since the machine started.
type ticks struct {
	worked int64
	stolen int64 // a core of a virtual machine had work, but its host ran something else
}

// readTicks returns zero ticks if the kernel does not tell them.
func readTicks() ticks {
	stat, _ := os.ReadFile("/proc/stat") // parseTicks finds nothing then
	return parseTicks(string(stat))
}

func parseTicks(stat string) ticks {
	var user, nice, system, idle, iowait, irq, softirq, steal int64
	_, err := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal)
	if err != nil {
		return ticks{}
	}
	return ticks{worked: user + nice + system + irq + softirq, stolen: steal}
}

// stolenText says how much a run was disturbed from outside, if that was noticeable. No program of the machine shows this load, and it can
// multiply all times.
func stolenText(before, after ticks) string {
	stolen := after.stolen - before.stolen
	wanted := after.worked - before.worked + stolen
	if stolen <= 0 || stolen*100 < wanted {
		return ""
	}
	return fmt.Sprintf("The machine is virtual, and its host withheld %d %% of the CPU time that the run asked for.\n", stolen*100/wanted)
}
