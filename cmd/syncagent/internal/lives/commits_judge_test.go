package lives

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Each function returns the laws that are broken.

// judgeEndings requires that the newest commit succeeds if it runs alone, and nobody kills it.
func judgeEndings(r round, endings []ending) (broken []string) {
	e := endings[0]
	if r.harmless && !e.killed && !e.succeeded() {
		broken = append(broken, fmt.Sprintf("law of the harmless run: %s fails with exit code %d", e.commit, e.code))
	}
	return broken
}

// judgeState requires that a commit with exit code 0 is in force, unless a newer one is. A newer one that has failed may be there in part,
// but no older one may return.
func (m *userMemory) judgeState(s fleetState) (broken []string) {
	if m.confirmed == nil {
		return nil
	}
	if m.settled {
		if slices.ContainsFunc(m.possible, func(c *commit) bool { return s.differences(c.inForce()) == "" }) {
			return nil
		}
		return []string{fmt.Sprintf("law of exit code 0: neither %s nor a newer one is in force:%s", m.confirmed, s.differences(m.confirmed.inForce()))}
	}
	for _, key := range keysOf(s, m.confirmed.inForce()) {
		path, isValue := strings.CutPrefix(key, aValue)
		says := func(c *commit) bool { return c.inForce()[key] == s[key] }
		if isValue && m.maySelect(path) && !slices.ContainsFunc(m.possible, says) {
			broken = append(broken, fmt.Sprintf("law of exit code 0: %s is %q, which neither %s nor a newer one says", key, s[key], m.confirmed))
		}
	}
	return broken
}

// judgeReloads requires that the application finds a whole commit whenever it is reloaded.
func (m *userMemory) judgeReloads(reloads []reload) []string {
	if m.empty {
		return nil
	}
	for _, r := range reloads {
		if lost := m.lostFile(r); lost != "" {
			return []string{fmt.Sprintf("law of the replacement: %v finds %q in %s, which is whole in all of %v", r, r.files[lost], lost, m.passing)}
		}
		if !m.mixing && !m.seesWholeWrite(r) {
			return []string{fmt.Sprintf("law of the whole write: %v finds the mirrored files of none of %v", r, m.passing)}
		}
	}
	return nil
}

// lostFile returns a file that all commits have, and that is missing or lacks the item of its list. It returns "" if there is none.
func (m *userMemory) lostFile(r reload) string {
	for _, f := range m.passing[0].files {
		name := f.destination()
		lacks := func(c *commit) bool { return c.destinations()[name] == "" }
		words := strings.Fields(r.files[name])
		isLost := len(words) == 0 || (words[0] == rendered && len(words) < 3)
		if isLost && !slices.ContainsFunc(m.passing, lacks) {
			return name
		}
	}
	return ""
}

// seesWholeWrite reports whether the command of a mirror finds the files of one commit in its directory. Files that pass between the mirror
// and a template do not count: they change with the services.
func (m *userMemory) seesWholeWrite(r reload) bool {
	var templates []string
	for _, c := range m.passing {
		for _, f := range those(c.files, appFile.isTemplate) {
			templates = append(templates, f.destination())
		}
	}
	mirrored := func(files map[string]string) map[string]string {
		files = maps.Clone(files)
		maps.DeleteFunc(files, func(name, text string) bool {
			return !strings.HasPrefix(name, r.service+"/") || slices.Contains(templates, name) || strings.HasPrefix(text, rendered)
		})
		return files
	}
	return slices.ContainsFunc(m.passing, func(c *commit) bool { return maps.Equal(mirrored(r.files), mirrored(c.destinations())) })
}
