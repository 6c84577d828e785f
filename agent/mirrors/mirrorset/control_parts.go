package mirrorset

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
)

// Markers name only the paths of the confirmed mirror, and other hosts may hold other parts of the same writes. Most such parts belong to
// unrelated mirrors. So a confirmation for all hosts is refused only if a write or another host shows that the markers fall short.

// checkOtherParts returns the refusal of some markers whose writes another host would go on holding.
func (s *Set) checkOtherParts(ctx context.Context, title string, sources []string, granted state.Holds, marked markers) error {
	writes, err := marked.writes(s.o.Store.Store)
	if err != nil || len(writes) == 0 {
		return err
	}
	host, err := s.hostWithOwnPart(ctx, sources, writes)
	if err != nil {
		return err
	}
	if host != "" {
		return notForAll(title, "has paths with the name of this host, and the same write has other paths for "+host)
	}
	if !granted.Has(apiv1.MirrorHold_KIND_REFUSED, apiv1.MirrorHold_KIND_STOPPED, apiv1.MirrorHold_KIND_ON_TRIAL) {
		return nil
	}
	rest, err := s.waves.UnmirroredParts(writes, s.Selection())
	if err != nil || len(rest) == 0 {
		return err
	}
	host, path := s.hostThatLacks(ctx, slices.Sorted(maps.Keys(marked)), rest)
	if host == "" {
		return nil
	}
	if !access.CallerOf(ctx).MayRead(s.o.Store.Policy(), path) {
		path = "a path that you may not read"
	}
	return api.Errorf(api.CodePrecondition, "mirror %s leaves out %s, which %s needs to take the same write, so nothing was done", title, path, host).
		WithHint("run the command on a host that mirrors the whole write, or without --all-hosts on each host")
}

// sourcesOf returns the prefix or the single value of a mirror, or what its template reads.
func sourcesOf(s *state.Mirror) []string {
	mode, prefix := s.Status.GetMode(), s.Status.GetPrefix()
	if mode == api.ModeTemplate {
		return s.Uses
	}
	return []string{cmp.Or(state.OnlyValue(mode, prefix, s.Include), prefix)}
}

// writes returns a version of each write that the markers confirm.
func (m markers) writes(store *crdtstore.Store) ([]crdtstore.Item, error) {
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	byWrite := map[record.ID]crdtstore.Item{}
	for path := range m {
		v, _, err := snap.Shown(path)
		if err != nil {
			return nil, err
		}
		if _, has := byWrite[v.Write]; !has {
			item, _ := snap.Version(path, v) // without its author, the write is not found
			byWrite[v.Write] = crdtstore.Item{Path: path, Version: v, Author: item.Author}
		}
	}
	return slices.Collect(maps.Values(byWrite)), nil
}

// hostWithOwnPart names a host for which some writes have changed a counterpart of a source, as below {self}; empty if there is none.
// It compares tags, because this host often may not read those paths.
func (s *Set) hostWithOwnPart(ctx context.Context, sources []string, writes []crdtstore.Item) (string, error) {
	rights, shown := s.o.Store.Policy(), s.Shown()
	owners := map[string]string{} // by prefix
	for _, host := range rights.Members() {
		for _, source := range sources {
			for _, prefix := range s.waves.Counterparts(source, host) {
				if !slices.Contains(shown, prefix) { // else it is confirmed with the mirror that has it here
					owners[prefix] = rights.Alias(host)
				}
			}
		}
	}
	if len(owners) == 0 {
		return "", nil
	}
	snap, err := s.o.Store.Snapshot()
	if err != nil {
		return "", err
	}
	defer snap.Close()
	prefix, err := snap.FirstWritten(ctx, writes, slices.Sorted(maps.Keys(owners)))
	return owners[prefix], err
}

// hostThatLacks names a connected host on which one mirror has both a marked path and an outdated file for the rest, and the path of that
// file. The mirror takes a write only as a whole. Of many paths, a sample is asked about.
func (s *Set) hostThatLacks(ctx context.Context, marked []string, rest []mirror.Planned) (host, path string) {
	marked, rest = marked[:min(len(marked), state.MaxPaths/2)], rest[:min(len(rest), state.MaxPaths/2)]
	paths := slices.Concat(marked, state.PlannedPaths(rest))
	stored, _ := state.StoredAt(s.o.Store, paths) // it fails only when the agent stops
	ctx, cancel := context.WithTimeout(ctx, gates.AskTimeout)
	defer cancel()
	peers := slices.DeleteFunc(slices.Clone(s.o.Peers()), func(p p2p.PeerStatus) bool { return !p.Connected })
	answers := make([]*apiv1.FileUses, len(peers))
	var asking sync.WaitGroup
	for i, p := range peers {
		asking.Go(func() { answers[i], _ = s.usesOfHost(ctx, p.Peer, paths) }) // a silent host shows nothing
	}
	asking.Wait()
	for i, answer := range answers {
		for _, use := range answer.GetList() {
			hasMarked := slices.ContainsFunc(use.GetPaths(), func(at uint32) bool { return int(at) < len(marked) })
			if !hasMarked || len(use.GetLive()) != len(use.GetPaths()) { // a malformed answer shows nothing
				continue
			}
			for n, at := range use.GetPaths() {
				now, live := stored[paths[at]], use.GetLive()[n]
				current := live == kv.VersionText(now.Version) || (now.Deleted && live == api.NoFile)
				if int(at) >= len(marked) && !current {
					return gates.NameOfHost(peers[i]), paths[at]
				}
			}
		}
	}
	return "", ""
}
