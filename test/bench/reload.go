package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// The reload table measures what users wait for: a change becomes a file and a finished command on every host.

// sizes are the amounts of work in the reload table.
type sizes struct {
	few, many int // hosts
	files     int
	values    int // of a template
	changes   int // whose median is taken; a fifth of that where each is slow

	window time.Duration // in which costs are counted
	rest   time.Duration // of a mirror; longer than the time between two checks of all files
}

func fullSizes() sizes {
	return sizes{
		few: 5, many: 20, files: scaled(10_000), values: scaled(5000), changes: scaled(20),
		window: time.Duration(scaled(20_000)) * time.Millisecond, rest: time.Duration(scaled(70_000)) * time.Millisecond,
	}
}

func reloadStages() []stage {
	oneValue := []job{{"one value, syncagent", 3 * time.Minute, agentsOneValue}}
	template := []job{{"template, syncagent", time.Minute, agentsTemplate}}
	for _, p := range peers {
		oneValue = append(oneValue, job{"one value, " + p.name, 2 * time.Minute, p.oneValue})
		if p.name != noStore {
			template = append(template, job{"template, " + p.name, time.Minute, p.template})
		}
	}
	files := []job{{"many files, syncagent", 3 * time.Minute, agentsManyFiles}, {"many files, locally", time.Minute, localManyFiles}}
	deploy := []job{{"import with a wait", time.Minute, agentsDeploy}}
	return []stage{{oneValue, inTurns}, {deploy, inTurns}, {template, inTurns}, {files, inTurns}, {[]job{single("watches", 1, 1, besideWatches)}, once}}
}

// localManyFiles does what a mirror of many files cannot avoid, in the plainest way.
func localManyFiles(dir string, n sizes, r results) error {
	files := manyFiles(n.files)
	flushDisk(dir)
	began := time.Now()
	if err := placeFiles(filepath.Join(dir, "files"), files); err != nil {
		return err
	}
	r["local fill"] = milliseconds(time.Since(began))
	var took []time.Duration
	for i := range 3 {
		to := filepath.Join(dir, fmt.Sprint("links", i))
		began := time.Now()
		for d := range fileDirs {
			if err := os.MkdirAll(filepath.Join(to, fileDir(d)), 0o755); err != nil {
				return err
			}
		}
		for name := range files {
			if err := os.Link(filepath.Join(dir, "files", name), filepath.Join(to, name)); err != nil {
				return err
			}
		}
		took = append(took, time.Since(began))
	}
	r["links"] = medianMilliseconds(took)
	return nil
}
