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
	rest      time.Duration
}

func fullSizes() sizes {
	return sizes{few: 5, many: 20, files: scaled(10_000), values: scaled(5000), changes: scaled(50), rest: 5 * time.Second}
}

func reloadJobs() []job {
	jobs := []job{
		{"one value, syncagent", 3 * time.Minute, agentsOneValue},
		{"many files, syncagent", 3 * time.Minute, agentsManyFiles},
		{"many files, locally", time.Minute, localManyFiles},
		{"template, syncagent", time.Minute, agentsTemplate},
		single("watches", 1, 1, besideWatches),
	}
	for _, p := range peers {
		jobs = append(jobs, job{"one value, " + p.name, 2 * time.Minute, p.oneValue})
		if p.name != noStore {
			jobs = append(jobs, job{"template, " + p.name, time.Minute, p.template})
		}
	}
	return jobs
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
	for i := range 5 {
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
