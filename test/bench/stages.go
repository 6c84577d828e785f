package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// stage is jobs that belong together.
type stage struct {
	jobs  []job
	order order
}

// order says how the jobs of a stage run.
type order int

const (
	once     order = iota // one after the other
	together              // once, at the same time: they mostly wait, and count bytes or processor time
	inTurns               // one after the other in each round, so that a slow minute of the machine hits all systems alike
)

// pageStages are the work of `make bench`. Slower measurements are figures of `make bench-all`.
func pageStages() []stage {
	return slices.Concat(reloadStages(), sizingStages(), costStages(), commandStages(), startStages(), ageStages())
}

// jobsOf returns the jobs of all stages.
func jobsOf(stages []stage) (jobs []job) {
	for _, s := range stages {
		jobs = append(jobs, s.jobs...)
	}
	return jobs
}

// gap is a job that has not given all of its figures.
type gap struct{ job, reason string }

// series collects what jobs measure.
type series struct {
	began time.Time

	mu      sync.Mutex
	samples map[string][]float64 // by figure
	gaps    []gap
	failed  error // a program that is not installed only makes a gap
	fewest  int   // runs of a stage in turns
	most    int
}

func newSeries() *series { return &series{began: time.Now(), samples: map[string][]float64{}} }

// run runs all stages once. It then repeats those in turns up to so many rounds, each as long as it fits into the time that is left.
func (s *series) run(ctx context.Context, stages []stage, rounds int, within time.Duration) error {
	took, runs := make([]time.Duration, len(stages)), make([]int, len(stages))
	for round := range max(rounds, 1) {
		for i, st := range stages {
			fits := time.Since(s.began)+took[i] <= within
			if round > 0 && (st.order != inTurns || !fits) {
				continue
			}
			began := time.Now()
			s.runStage(ctx, st)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			took[i] = time.Since(began)
			runs[i]++
		}
	}
	for i, st := range stages {
		if st.order == inTurns {
			s.fewest, s.most = min(cmp.Or(s.fewest, runs[i]), runs[i]), max(s.most, runs[i])
		}
	}
	fmt.Fprintf(os.Stderr, "%6s in all\n", time.Since(s.began).Round(time.Second))
	return s.failed
}

func (s *series) runStage(ctx context.Context, st stage) {
	var running sync.WaitGroup
	for _, j := range st.jobs {
		running.Go(func() { s.runJob(ctx, j) })
		if st.order != together {
			running.Wait()
		}
	}
	running.Wait()
}

// runJob runs a job, unless it has failed before.
func (s *series) runJob(ctx context.Context, j job) {
	if ctx.Err() != nil || s.hasGap(j) {
		return
	}
	began, r := time.Now(), results{}
	err := j.runApart(ctx, r)

	s.mu.Lock()
	defer s.mu.Unlock()
	for name, value := range r {
		s.samples[name] = append(s.samples[name], value)
	}
	line := fmt.Sprintf("%6s %s: %s", began.Sub(s.began).Round(time.Second), j.name, time.Since(began).Round(time.Second))
	if err == nil {
		fmt.Fprintln(os.Stderr, line)
		return
	}
	fmt.Fprintf(os.Stderr, "%s, %v\n", line, err)
	reason := "failed" // the error itself can name files of this machine
	switch {
	case errors.Is(err, errAbsent):
		s.gaps = append(s.gaps, gap{j.name, "not installed"})
		return
	case errors.Is(err, errOverrun):
		reason = errOverrun.Error()
	}
	s.gaps = append(s.gaps, gap{j.name, reason})
	s.failed = errors.Join(s.failed, fmt.Errorf("%s: %w", j.name, err))
}

func (s *series) hasGap(j job) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.gaps, func(g gap) bool { return g.job == j.name })
}

// medians returns the median of each figure.
func (s *series) medians() results {
	r := results{}
	for name, values := range s.samples {
		slices.Sort(values)
		r[name] = (values[(len(values)-1)/2] + values[len(values)/2]) / 2
	}
	return r
}

// roundsText says how often the systems took turns.
func (s *series) roundsText() string {
	rounds := fmt.Sprint(s.most)
	if s.fewest < s.most {
		rounds = fmt.Sprintf("%d to %d", s.fewest, s.most)
	}
	if s.most <= 1 {
		return "Each figure was measured once.\n"
	}
	return fmt.Sprintf("Systems that are compared by wall-clock time took turns, and their figures are medians of %s rounds.\n", rounds)
}
