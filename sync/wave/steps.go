package wave

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Steps say how many hosts may have a change: a number, a part of the hosts such as 10%, or all. A step with a plus, such as +2, is
// how many more may be at it at any time, until all have it.
type Steps []string

// Check returns an error if a step has no known form, or could never be reached.
func (s Steps) Check() error {
	for i, step := range s {
		more, plus := strings.CutPrefix(step, "+")
		if _, counts, err := Size(more, 1); err != nil || !counts {
			return fmt.Errorf("step %q: want a number of hosts, a part such as 10%%, or all; +2 means two more at any time", step)
		}
		if plus && i < len(s)-1 {
			return fmt.Errorf("step %q: it lasts until all hosts have a change, so %q never comes", step, s[i+1])
		}
	}
	if i := slices.Index(s, "all"); i >= 0 && i < len(s)-1 {
		return errors.New("all must be the last step")
	}
	return nil
}

// current returns the index of the step that a change is in once so many of n hosts are healthy with it, and how many may have it then.
// After the last step all may.
func (s Steps) current(healthy, n int) (index, allowed int) {
	for i, step := range s {
		more, plus := strings.CutPrefix(step, "+")
		k, _, _ := Size(more, n) // Check has looked at it
		if plus {
			return i, healthy + k
		}
		if healthy < k {
			return i, k
		}
	}
	return s.Len() - 1, n
}

// Len returns the number of steps, with the last one for all hosts even if it is not written.
func (s Steps) Len() int {
	if len(s) > 0 && (s[len(s)-1] == "all" || strings.HasPrefix(s[len(s)-1], "+")) {
		return len(s)
	}
	return len(s) + 1
}

// open reports whether the step with an index lets all hosts take a change.
func (s Steps) open(index int) bool { return index >= len(s) || s[index] == "all" }

// relative reports whether the size of a step depends on the number of hosts.
func (s Steps) relative() bool {
	return slices.ContainsFunc(s, func(step string) bool { return strings.HasSuffix(step, "%") })
}

// Rounds returns how often hosts wait for others until a good change is on all n.
func (s Steps) Rounds(n int) (rounds int) {
	for healthy := 0; healthy < n; rounds++ {
		_, allowed := s.current(healthy, n)
		healthy = max(healthy+1, allowed)
	}
	return rounds
}

// Size returns how many of n hosts a step stands for; false if it is neither a number, a part nor all.
func Size(step string, n int) (size int, counts bool, err error) {
	if step == "all" {
		return n, true, nil
	}
	digits, part := strings.CutSuffix(step, "%")
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return 0, false, nil
	}
	size, err = strconv.Atoi(digits)
	switch {
	case err != nil || size == 0 || part && size > 100:
		return 0, true, fmt.Errorf("step %q: no number of hosts", step)
	case part:
		return (n*size + 99) / 100, true, nil
	}
	return size, true, nil
}
