package fleet

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// This file finds the mode that a put keeps, for a host that lacks the version before it.

const (
	maxAskedModes = 256             // paths in one question
	maxModeHosts  = 8               // hosts that are asked in turn
	modeTime      = time.Second     // for the answer of a host on a LAN
	allModesTime  = 2 * time.Second // after this, no further host is asked
)

// ModeHolder is the part of a crdtstore.Store that answers questions about modes.
type ModeHolder interface {
	HeldModes(paths []string, keyed ...string) ([]crdtstore.PathMode, error)
}

// AnswerModes implements hostquestion.Values. The asker needs no right to the paths, because it may be relaying the write of a client.
func (o Responder) AnswerModes(asker record.PublicKey, q *apiv1.ModesQuestion) *apiv1.ModesAnswer {
	paths, rights := q.GetPaths(), o.Store.Policy()
	invalid := func(path string) bool { return record.CheckPath(path) != nil }
	if rights == nil || !rights.Member(asker) || len(paths) > maxAskedModes || slices.ContainsFunc(paths, invalid) {
		return nil
	}
	var keyed []string
	for i, hasKey := range q.GetKeyed()[:min(len(q.GetKeyed()), len(paths))] {
		if hasKey {
			keyed = append(keyed, paths[i])
		}
	}
	held, err := o.Modes.HeldModes(paths, keyed...)
	if err != nil {
		return nil // the store has an alarm, and the asker takes this for no answer
	}
	answer := &apiv1.ModesAnswer{}
	for i := range paths {
		told := &apiv1.PathMode{State: apiv1.PathMode_STATE_UNKNOWN}
		if held[i].Final() {
			told = api.PathModeOf(held[i].Before)
			told.Version = held[i].Latest.String()
		}
		answer.Modes = append(answer.Modes, told)
	}
	return answer
}

// AskModes implements crdtstore.Options.AskModes. Only hosts that may read a path hear its name.
func (o Responder) AskModes(ctx context.Context, latest map[string]record.Version, keyed []string) map[string]filemode.Before {
	told, rights := map[string]filemode.Before{}, o.Store.Policy()
	if rights == nil {
		return told
	}
	start, asked := time.Now(), 0
	for _, host := range o.modeHosts(rights, latest) {
		var paths []string
		for path := range latest {
			if _, known := told[path]; !known && rights.MayReadPath(host, path) {
				paths = append(paths, path)
			}
		}
		if len(paths) == 0 {
			continue
		}
		for some := range slices.Chunk(paths, maxAskedModes) {
			answers := o.askModes(ctx, host, some, keyed)
			if len(answers) != len(some) { // the host is silent, or its release does not know the question
				break
			}
			for i, path := range some {
				before, valid := checkedMode(answers[i], latest[path], rights.MayWritePath(host, path))
				if valid {
					told[path] = before
				}
			}
		}
		asked++
		if len(told) == len(latest) || asked == maxModeHosts || time.Since(start) > allModesTime {
			break
		}
	}
	return told
}

// modeHosts returns the other members in the order in which they are asked. Connected ones come first, and among them those that may
// write the paths: they could set any mode anyway. Equal hosts are shuffled, so that a second attempt reaches others.
func (o Responder) modeHosts(rights *acl.Policy, paths map[string]record.Version) []record.PublicKey {
	hosts := slices.DeleteFunc(slices.Clone(rights.Members()), func(host record.PublicKey) bool { return host == o.Self })
	rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	rank := map[record.PublicKey]int{}
	for _, host := range o.connectedMembers() {
		rank[host] = 2
	}
	sample := "" // the paths of one write mostly have the same rights
	for path := range paths {
		sample = max(sample, path)
	}
	for _, host := range hosts {
		if rights.MayWritePath(host, sample) {
			rank[host]++
		}
	}
	slices.SortStableFunc(hosts, func(a, b record.PublicKey) int { return cmp.Compare(rank[b], rank[a]) })
	return hosts
}

func (o Responder) askModes(ctx context.Context, host record.PublicKey, paths, keyed []string) []*apiv1.PathMode {
	question := &apiv1.ModesQuestion{Paths: paths}
	for _, path := range paths {
		question.Keyed = append(question.Keyed, slices.Contains(keyed, path))
	}
	ctx, cancel := o.Peers.WithPatience(ctx, host, modeTime)
	defer cancel()
	answer, err := o.Ask(ctx, host, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Modes{Modes: question}})
	if err != nil {
		return nil
	}
	return answer.GetModes().GetModes()
}

// checkedMode returns the answer of a host, and false if that host knows no more than this one. A host that may only read the path
// is not trusted to make its files writable for other users.
func checkedMode(answer *apiv1.PathMode, latest record.Version, mayWrite bool) (before filemode.Before, valid bool) {
	before = api.BeforeOf(answer)
	version, _, err := record.ParseVersion(answer.GetVersion())
	known := before.State == filemode.Present || before.State == filemode.Absent
	if before.Mode&0o022 != 0 && !mayWrite {
		before.Mode = before.Mode&^0o022 | 0o400
	}
	return before, known && err == nil && version.Compare(latest) >= 0
}
