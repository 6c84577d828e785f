package mirrors

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// valuesOf returns the values in the store that a change of files follows. For a template they are those that its file was not made
// of; if the template itself was edited on this host, there are none.
func (one *Mirror) valuesOf(change []mirror.Planned) (values []mirror.Planned) {
	if one.template == nil || len(change) == 0 {
		return change
	}
	return one.valuesSince(one.Text().InPlace())
}

// valuesSince returns the values of a template that have changed since one of its texts, without those that are set aside.
func (one *Mirror) valuesSince(text mirror.GoodText) []mirror.Planned {
	return one.Text().WithoutAside(one.template.SinceInPlace(text))
}

// unrendered returns the values that stay out of the text until the template can be rendered again.
func (one *Mirror) unrendered() []mirror.Planned {
	if one.template == nil {
		return nil
	}
	return one.template.Unrendered()
}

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

func sortNewestFirst(change []mirror.Planned) {
	slices.SortFunc(change, func(a, b mirror.Planned) int {
		return cmp.Or(b.Version.Compare(a.Version), strings.Compare(a.Path, b.Path))
	})
}
