package mirrorset

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A rollout needs a canary for each way in which its files are used. So it asks every host which of them its mirrors and templates use,
// and how they try a change. A host that the rollout has reached also says whether its templates have really run the change.
// The answer also has the version in each file, for `hosts PATH`.

// AskUses asks a host, which may be this one, how it uses some paths. The answer goes to a caller of the API, which may compare the
// definitions with each other, but not with a guess of the commands.
func (s *Set) AskUses(ctx context.Context, host record.PublicKey, paths []string) (*apiv1.FileUses, error) {
	all, err := s.usesOfHost(ctx, host, paths)
	for _, use := range all.GetList() {
		use.Definition = uint64(progress.Definition(use.GetDefinition()).Blinded(s.blinding))
	}
	return all, err
}

// usesOfHost sends a host only the paths that it may read. The others are sent empty, so that all keep their places.
func (s *Set) usesOfHost(ctx context.Context, host record.PublicKey, paths []string) (*apiv1.FileUses, error) {
	if host == s.o.Store.Self() {
		return s.uses(paths, func(string) bool { return true })
	}
	all, rights := &apiv1.FileUses{}, s.o.Store.Policy()
	for first := 0; first < len(paths); first += state.MaxPaths {
		page := slices.Clone(paths[first:min(len(paths), first+state.MaxPaths)])
		for i, path := range page {
			if !rights.MayReadPath(host, path) {
				page[i] = ""
			}
		}
		answer, err := s.o.Ask(ctx, host, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Uses{Uses: &apiv1.UsesQuestion{Paths: page}}})
		uses := answer.GetUses()
		if err != nil || uses == nil {
			return nil, cmp.Or(err, gates.ErrUnanswered)
		}
		for _, use := range uses.GetList() {
			use.Template = state.OneLine(use.GetTemplate())
			use.Paths = slices.DeleteFunc(use.GetPaths(), func(i uint32) bool { return uint64(i) >= uint64(len(page)) })
			for i := range use.GetPaths() {
				use.Paths[i] += uint32(first)
			}
			all.List = append(all.List, use)
		}
	}
	return all, nil
}

// AnswerUses implements hostquestion.Mirrors.
func (s *Set) AnswerUses(asker record.PublicKey, q *apiv1.UsesQuestion) *apiv1.FileUses {
	if len(q.GetPaths()) > state.MaxPaths {
		return nil
	}
	uses, err := s.uses(q.GetPaths(), s.waves.ReadableForAsker(asker))
	if err != nil { // the agent stops
		return nil
	}
	return uses
}

// uses answers AskUses for the paths that the asker may read. It waits for services for a quarter of a second at most.
func (s *Set) uses(paths []string, mayRead func(path string) bool) (*apiv1.FileUses, error) {
	stored, err := state.StoredAt(s.o.Store, paths)
	if err != nil {
		return nil, err
	}
	rolled, err := state.RolledOutAt(s.o.Store, stored)
	if err != nil {
		return nil, err
	}
	maps.Copy(stored, rolled)
	var of []progress.PathVersion
	var places []uint32 // of those in paths
	for i, path := range paths {
		if now, valid := stored[path]; valid && !record.Reserved(path) && mayRead(path) {
			of, places = append(of, progress.PathVersion{Path: path, Version: now.Version}), append(places, uint32(i))
		}
	}
	s.ask(of, false)
	all := &apiv1.FileUses{}
	for _, one := range s.list() {
		now, takes, isService := one.State(), one.Selection(), one.Outline().Service
		files := make([]state.File, len(of))
		for i, p := range of {
			// A service that is slow to answer claims its whole prefix, which would make it the canary of files that it never loads.
			if !isService || takes(p.Path) {
				files[i] = one.File(p, !stored[p.Path].Deleted)
			}
		}
		all.List = append(all.List, usesOf(&now, files, of, places, rolled)...)
	}
	return all, nil
}

// usesOf tells a rollout how one mirror tests the paths that the rollout has asked about. Paths that it tests in the same way share one
// FileUse. So a mirror has several if its commands run for only some of the paths, or if only some have changed the text of its template.
//
// The lists of, places and files have one element for each path: its version, its index in the question, and the state of its file.
// rolled has the paths at which the rollout has already reached this host.
func usesOf(s *state.Mirror, files []state.File, of []progress.PathVersion, places []uint32, rolled map[string]state.Stored) (uses []*apiv1.FileUse) {
	mode := s.Status.GetMode()
	if mode == string(mirror.ModePush) { // its files do not follow the store
		return nil
	}
	for i, p := range of {
		f := &files[i]
		if !f.Mirrored {
			continue
		}
		tests := s.TriesWith
		if !record.AnyCovers(s.Commands, p.Path) {
			tests &^= state.TestsCommand
		}
		_, reached := rolled[p.Path]
		same := reached && mode == api.ModeTemplate && (f.SameText || f.Missing || f.Version != p.Version)
		at := slices.IndexFunc(uses, func(u *apiv1.FileUse) bool { return u.GetTests() == tests && u.GetSameText() == same })
		if at < 0 {
			at = len(uses)
			uses = append(uses, &apiv1.FileUse{Tests: tests, Template: s.Template, Rollouts: s.Status.GetRollouts(), SameText: same, Definition: uint64(s.Definition)})
		}
		uses[at].Paths = append(uses[at].Paths, places[i])
		uses[at].Live = append(uses[at].Live, f.Live())
	}
	return uses
}
