package mirrorset

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/alarmcode"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/internal/sys/statefile"
	"syncagent/internal/text/shell"
)

// A host that leaves a group keeps the files of that group's services until somebody confirms their removal. Only syncagent-services
// knows these files, and it lists them at each change. The agent keeps the last list on the disk, so that it confirms no erasure of
// their paths while that service is stopped, or has yet to start after a boot.

// heldFiles is that list. The lock of services guards it.
type heldFiles struct {
	file statefile.File[map[string]heldService]
	log  *slog.Logger

	byDir map[string]heldService // nil: there was never a list
}

// heldService is an ended service whose files have values that the host may no longer read.
type heldService struct {
	Name     string   `json:"name,omitempty"`
	Paths    []string `json:"paths,omitempty"`    // of the values in its files
	Prefixes []string `json:"prefixes,omitempty"` // below which it may have any value
	Unlisted bool     `json:"unlisted,omitempty"` // it has ended since the last list, and may have left nothing
}

func openHeldFiles(file string, log *slog.Logger) heldFiles {
	h := heldFiles{file: statefile.At[map[string]heldService](file), log: log}
	byDir, err := h.file.Load()
	if err != nil {
		log.Warn("the files of ended services are not known until syncagent-services lists them again", "error", err)
		return h
	}
	h.byDir = byDir
	return h
}

// replace sets the list, and writes it if it has changed or the last attempt has failed.
func (h *heldFiles) replace(byDir map[string]heldService) {
	h.byDir = byDir
	h.file.SaveOrLog(byDir, h.log.Error, "cannot record the files of ended services: after a restart, this host may confirm their erasure")
}

// takeHeld takes a list from syncagent-services.
func (s *services) takeHeld(list *apiv1.HeldFiles) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	byDir := map[string]heldService{}
	if list.GetIncomplete() {
		maps.Copy(byDir, s.held.byDir)
	}
	for _, m := range list.GetServices() {
		one := heldService{Paths: m.GetPaths()}
		if serviceName().MatchString(m.GetName()) {
			one.Name = m.GetName()
		}
		if m.GetPrefix() != "" {
			prefix, err := record.CleanPrefix(m.GetPrefix())
			if err != nil {
				return kv.BadRequest("held files of %s: %v", m.GetDir(), err)
			}
			one.Prefixes = []string{prefix}
		}
		byDir[m.GetDir()] = one
	}
	s.held.replace(byDir)
	return nil
}

// noteHeld keeps the list true until the next one comes, by a report that the agent has yet to take. The caller holds mu.
func (s *services) noteHeld(r *apiv1.ReportMirrorRequest) {
	dir, removed := r.GetMirror().GetDir(), r.GetMirror().GetCause() == alarmcode.CauseEnded && r.GetResult().GetRemovals() > 0
	if s.held.byDir == nil || (!removed && !r.GetEnded()) {
		return
	}
	byDir := maps.Clone(s.held.byDir)
	if removed {
		delete(byDir, dir)
	}
	for _, one := range s.list {
		ends := r.GetEnded() && one.Dir == dir && !one.reportsHeld() && !one.isFollower()
		if o := one.outline(); ends && slices.ContainsFunc(o.Reads(), s.isDenied) {
			byDir[dir] = heldService{Name: one.Name, Prefixes: o.Reads(), Unlisted: true}
		}
	}
	s.held.replace(byDir)
}

// reportsHeld reports whether this is no service, but syncagent-services speaking for the files of one that has ended.
func (one *service) reportsHeld() bool { return one.last.Status.GetCause() == alarmcode.CauseEnded }

// isFollower reports whether this is the mirror of syncagent-services itself.
func (one *service) isFollower() bool { return one.Prefix == api.ServicesPrefix }

// heldObstacles returns an obstacle for each ended service whose files may have one of some paths. Without syncagent-services, nobody
// could ever remove them from the list. So they stop counting when it is removed, like the files of any removed mirror.
func (s *services) heldObstacles(asked *askedPaths) (all []erasure.Obstacle) {
	held, followed, runs := s.heldNow()
	if !followed {
		return nil
	}
	for _, dir := range slices.Sorted(maps.Keys(held)) {
		one := held[dir]
		path := one.firstAmong(asked)
		if path == "" {
			continue
		}
		name := cmp.Or(one.Name, dir)
		remedy := "run there: syncagent mirror confirm " + shell.Quote(name)
		switch {
		case !runs:
			remedy = "start " + api.FollowerUnit + ", and " + remedy
		case one.Unlisted:
			remedy = "if they stay, " + remedy
		}
		detail := fmt.Sprintf("the service %s has ended, and its files may have an old version of %s: %s", name, path, remedy)
		all = append(all, erasure.Obstacle{Reason: erasure.Mirror, Detail: detail, DetailOf: path})
	}
	return all
}

// heldNow returns the list with the names that commands take at present, whether the host has syncagent-services, and whether it runs.
func (s *services) heldNow() (held map[string]heldService, followed, runs bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held = maps.Clone(s.held.byDir)
	for _, one := range s.list {
		if one.isFollower() || one.reportsHeld() {
			followed, runs = true, runs || one.gone.IsZero()
		}
		if listed, has := held[one.Dir]; has && one.reportsHeld() {
			listed.Name = one.shownAs
			held[one.Dir] = listed
		}
	}
	return held, followed, runs
}

// firstAmong returns one of the asked paths that the files have, or a prefix that may cover one; empty: there is none.
func (h *heldService) firstAmong(asked *askedPaths) string {
	if i := slices.IndexFunc(h.Paths, asked.has); i >= 0 {
		return h.Paths[i]
	}
	if i := slices.IndexFunc(h.Prefixes, asked.mayLieBelow); i >= 0 {
		return h.Prefixes[i]
	}
	return ""
}
