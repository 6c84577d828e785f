package crdtstore

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"syncagent/crdtstore/internal/mend"
)

// describe says what a rebuild found.
func describe(cause error, r mend.Report) string {
	parts := []string{cause.Error()}
	add := func(is bool, format string, args ...any) {
		if is {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	add(r.Policies > 0, "%d policies were lost: if no other agent has the newest one, apply it again", r.Policies)
	add(r.Entries > 0, "%d values or deletes were lost: the alarm value-lost names those that no other agent sends", r.Entries)
	add(len(r.Revived) > 0, "the delete of %s was lost: the value may be back until another agent sends the delete", somePaths(r.Revived))
	add(len(r.Reverted) > 0, "the last write of %s was lost, unless another agent sends it", somePaths(r.Reverted))
	add(r.Untraced, "whole writes may be lost: if the only copy of a delete was among them, its value is back")
	add(r.Unsent > 0, "%d blocks of other agents have to come again: until then their values are shown here, but neither passed on nor backed up", r.Unsent)
	return strings.Join(parts, "; ")
}

func somePaths(paths []string) string {
	const most = 10
	if len(paths) <= most {
		return strings.Join(paths, ", ")
	}
	return fmt.Sprintf("%s and %d more paths", strings.Join(paths[:most], ", "), len(paths)-most)
}

// describeAsides returns the message of the alarm about the damaged stores that lie in the data directory.
func describeAsides(asides []string) string {
	described := make([]string, len(asides))
	for i, aside := range asides {
		described[i] = aside
		if report, err := os.ReadFile(filepath.Join(aside, reportFile)); err == nil {
			described[i] += " (" + strings.TrimSpace(string(report)) + ")"
		}
	}
	return "the store was damaged, and was rebuilt from all that is intact; the old one is " + strings.Join(described, ", ")
}
