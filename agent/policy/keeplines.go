package policy

import (
	"maps"
	"slices"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// This file chooses keep lines for the versions that a text would void. No line may change what a path shows:
//   - A line overrides every rule, so it names a whole write only if all of that write counts now.
//   - A superseded version is kept only together with the version that hides it, or a deleted value would return.

// keepLine is a possible keep line, with the voided versions that it covers.
type keepLine struct {
	keep                acl.Keep
	current, superseded int
	renewed             int              // of the superseded versions
	hiddenBy            []record.Version // must be kept with it
}

// voidedVersions are the versions that a text would void.
type voidedVersions struct {
	lines map[acl.Keep]*keepLine // by the write if all of it counts, and otherwise by the version
	all   []voidedVersion        // those of one path come together, the newest first
}

type voidedVersion struct {
	version, hiddenBy record.Version // the second may be zero
	superseded        bool
}

func wholeWrite(v record.Version) acl.Keep {
	v.Index = 0
	return acl.Keep{Version: v, Whole: true}
}

func (v *voidedVersions) add(one *apiv1.VoidedVersion) error {
	version, _, err := record.ParseVersion(one.GetVersion())
	if err != nil {
		return err
	}
	line := v.extend(version, one.GetWriteCounts())
	if one.GetSuperseded() {
		line.superseded++
	} else {
		line.current++
	}
	if one.GetRenewed() {
		line.renewed++
	}
	var later record.Version
	if one.GetHiddenBy() != "" {
		later, _, err = record.ParseVersion(one.GetHiddenBy())
		line.hiddenBy = append(line.hiddenBy, later)
	}
	v.all = append(v.all, voidedVersion{version: version, hiddenBy: later, superseded: one.GetSuperseded()})
	return err
}

// extend returns the line for a further version. A line names its whole write once it has to cover a second version.
func (v *voidedVersions) extend(version record.Version, writeCounts bool) *keepLine {
	key := acl.Keep{Version: version}
	if writeCounts {
		key = wholeWrite(version)
	}
	if line := v.lines[key]; line != nil {
		line.keep = key
		return line
	}
	if v.lines == nil {
		v.lines = map[acl.Keep]*keepLine{}
	}
	v.lines[key] = &keepLine{keep: acl.Keep{Version: version}}
	return v.lines[key]
}

// covering returns lines for these current versions, and for those that hide the rest of their writes.
func (v *voidedVersions) covering(versions []record.Version) []acl.Keep {
	chosen := map[acl.Keep]bool{}
	for queue := slices.Clone(versions); len(queue) > 0; queue = queue[1:] {
		line := v.lines[wholeWrite(queue[0])]
		switch {
		case line == nil:
			chosen[acl.Keep{Version: queue[0]}] = true
		case !chosen[line.keep]:
			chosen[line.keep] = true
			queue = append(queue, line.hiddenBy...)
		}
	}
	return slices.SortedFunc(maps.Keys(chosen), newerFirst)
}

// newestFirst returns all lines. Mere renewals come last, or the heartbeats of an hour would displace every deploy.
// The list can be cut anywhere, because the version that hides another is newer, and is not renewed.
func (v *voidedVersions) newestFirst() []*keepLine {
	all := slices.SortedFunc(maps.Values(v.lines), func(a, b *keepLine) int { return newerFirst(a.keep, b.keep) })
	renewals, others := splitLines(all, func(l *keepLine) bool { return l.renewed == l.current+l.superseded })
	return slices.Concat(others, renewals)
}

// currentAndOlder returns the lines that cover a current version, and the others, each in the order of newestFirst.
func (v *voidedVersions) currentAndOlder() (current, older []*keepLine) {
	return splitLines(v.newestFirst(), func(l *keepLine) bool { return l.current > 0 })
}

func newerFirst(a, b acl.Keep) int { return b.Version.Compare(a.Version) }

func splitLines(lines []*keepLine, matches func(*keepLine) bool) (matching, others []*keepLine) {
	for _, l := range lines {
		if matches(l) {
			matching = append(matching, l)
		} else {
			others = append(others, l)
		}
	}
	return matching, others
}

// keptVersions are keep lines, and the numbers of versions that they cover.
type keptVersions struct {
	keeps               []acl.Keep
	current, superseded int
}

func keptBy(lines []*keepLine) (k keptVersions) {
	for _, l := range lines {
		k.keeps = append(k.keeps, l.keep)
		k.current += l.current
		k.superseded += l.superseded
	}
	return k
}

func (k keptVersions) count() int { return k.current + k.superseded }
