package main

import (
	"os"
	"os/exec"
	"time"

	"syncagent/test/process"
)

// These jobs measure the CPU time of starting programs: a command, and the checks of a mirror.

const checkedFiles = 250

func startStages() []stage {
	return []stage{{[]job{{"start of a command", time.Minute, commandStart}, {"checks", 2 * time.Minute, checkCosts}}, once}}
}

// commandStart lets both programs print their versions in turns.
func commandStart(_ string, _ sizes, r results) error {
	check(buildProgram())
	commands := map[string][]string{"command start": {process.Program, "version"}}
	_, absent := exec.LookPath(consulTemplate)
	if absent == nil {
		commands[consulTemplate+" start"] = []string{consulTemplate, "-version"}
	}
	took := map[string][]time.Duration{}
	for range scaled(100) {
		for figure, args := range commands {
			cmd := exec.Command(args[0], args[1:]...)
			cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
			check(cmd.Run())
			took[figure] = append(took[figure], cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		}
	}
	for figure, all := range took {
		r[figure] = medianMilliseconds(all)
	}
	if absent != nil {
		return errNoConsulTemplate
	}
	return nil
}

func checkCosts(_ string, n sizes, r results) error {
	r["check processor"] = checkCost(min(checkedFiles, n.files), "true", 2*n.changes)
	r["staged processor"] = checkCost(n.files, `test -d "$SYNCAGENT_STAGED"`, max(n.changes/2, 1))
	return nil
}

// checkCost returns the milliseconds of CPU time that one changed file costs an agent and its commands. That includes the put, and
// whatever the agent still does after the change has gone live.
func checkCost(files int, command string, changes int) float64 {
	h, values := processes(1)[0], manyFiles(files-1)
	defer h.Kill()
	c := newChanger(h.Dir, putCertificate(h))
	loadBelowM(h, values)
	mirrorOnAll([]*process.Host{h}, c, noDebounce+", check: '"+command+"'")
	awaitFiles(mirrored(h), values)
	pids := pidsOf(h)
	change := func(times int) {
		for range times {
			c.write()
			c.await(1)
			time.Sleep(changeGap)
		}
		awaitQuiet(pids)
	}
	change(1)
	before := withChildren(pids)
	change(changes)
	return milliseconds(withChildren(pids)-before) / float64(changes)
}
