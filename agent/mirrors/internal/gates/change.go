package gates

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// nameOfChange returns a text that names exactly these versions; empty for none.
func nameOfChange(change []mirror.Planned) string {
	if len(change) == 0 {
		return ""
	}
	sum := sha256.New()
	for _, p := range change {
		fmt.Fprintln(sum, strconv.Quote(p.Path), p.Version)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

func versionsOf(change []mirror.Planned) map[string]record.Version {
	versions := make(map[string]record.Version, len(change))
	for _, p := range change {
		versions[p.Path] = p.Version
	}
	return versions
}

func pathVersions(change []mirror.Planned) []progress.PathVersion {
	of := make([]progress.PathVersion, len(change))
	for i, p := range change {
		of[i] = progress.PathVersion{Path: p.Path, Version: p.Version}
	}
	return of
}
