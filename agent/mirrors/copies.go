package mirrors

import (
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// maxNamed is how many leftovers and files that are set aside an answer names.
const maxNamed = 3

// searchResult holds the results of mirror.Mirror.Copies.
type searchResult struct {
	erasure.Copies
	err error
}

// copies answers the question of an erasure, in the agent or in a service. It does not wait for a disk that hangs.
func (one *Mirror) copies(q *apiv1.MirrorCopiesQuestion) (*apiv1.MirrorCopies, error) {
	if len(q.GetNetwork()) != len(record.NetworkID{}) {
		return nil, kv.BadRequest("copies: want the ID of a network")
	}
	network := record.NetworkID(q.GetNetwork())
	wanted, isDir := pathsAmong(network, q.GetKeys()), pathsAmong(network, q.GetDirs())
	above := func(prefix string) bool { return len(q.GetDirs()) == 0 || isDir(prefix) }
	if one.standsIn || one.hung {
		return nil, api.Errorf(api.CodePrecondition, "it has not been able to start")
	}
	found, answered := one.search.Call(func() (r searchResult) {
		r.Copies, r.err = one.Copies(wanted, above)
		return r
	})
	if !answered {
		return nil, api.Errorf(api.CodeTimeout, "the search of its files takes too long")
	}
	if found.err != nil {
		return nil, &api.Error{Code: api.CodePrecondition, Message: found.err.Error(), Err: found.err}
	}
	answer := &apiv1.MirrorCopies{
		Unknown:   found.Unknown,
		Leftovers: found.Leftovers[:min(len(found.Leftovers), maxNamed)],
		SetAside:  found.SetAside[:min(len(found.SetAside), maxNamed)],
	}
	for _, use := range found.Uses {
		answer.Uses = append(answer.Uses, &apiv1.WaitingValue{Path: use.Path, Version: use.Version.String()})
	}
	return answer, nil
}

// pathsAmong returns a test for the paths that have one of some keys.
func pathsAmong(network record.NetworkID, list [][]byte) func(path string) bool {
	keys := make(map[string]bool, len(list))
	for _, key := range list {
		keys[string(key)] = true
	}
	return func(path string) bool {
		key := network.PathKey(path)
		return keys[string(key[:])]
	}
}
