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

// allowed returns how many of n hosts may have a change once so many are well with it. After the last step all may.
func (s Steps) allowed(healthy, n int) int {
	for _, step := range s {
		more, plus := strings.CutPrefix(step, "+")
		k, _, _ := Size(more, n) // Check has looked at it
		if plus {
			return healthy + k
		}
		if healthy < k {
			return k
		}
	}
	return n
}

// Rounds returns how often hosts wait for others until a good change is on all n.
func (s Steps) Rounds(n int) (rounds int) {
	for healthy := 0; healthy < n; rounds++ {
		healthy = max(healthy+1, s.allowed(healthy, n))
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
