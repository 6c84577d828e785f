package source

import (
	"context"
	"maps"
	"slices"
	"sync"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
)

// This file keeps revoked values from returning when the type failover moves to an agent that lacks the policy that has revoked them.
// Hiding them would not do: that agent does not show the versions to fall back to, and may have further writes of the revoked key.
// So a read that meets such a value fails as if the agent were unreachable, and the files stay as they are.

// noteRevoked remembers the versions that the answers call revoked, and the serial of the agent's policy.
func (t *failover) noteRevoked(ctx context.Context, asked []*apiv1.KnownRequest_Version, answers []*apiv1.KnownResponse_Answer) {
	var news []*apiv1.KnownRequest_Version
	for i, v := range asked[:min(len(asked), len(answers))] {
		if answers[i].GetRevoked() && !t.wasRevoked(v.GetPath(), v.GetVersion()) {
			news = append(news, v)
		}
	}
	if len(news) == 0 {
		return
	}
	serial, err := t.policySerial(ctx)
	if err != nil { // the files must go even without it
		serial = unknownSerial
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range news {
		t.revoked.add(v.GetPath(), v.GetVersion(), serial)
	}
}

// policySerial returns the serial of the policy of the agent in use.
func (t *failover) policySerial(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	status, err := t.Agent.Status(ctx, connect.NewRequest(&apiv1.StatusRequest{}))
	if err != nil {
		return 0, err
	}
	return status.Msg.GetPolicySerial(), nil
}

// wasRevoked reports whether an agent has called this version revoked.
func (t *failover) wasRevoked(path, version string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.revoked.has(path, version)
}

// leaveOutdatedAgent moves the client on if the agent in use lacks a known revocation. A single run has no second read to do that for.
func (t *failover) leaveOutdatedAgent(ctx context.Context) {
	t.mu.Lock()
	versions := maps.Clone(t.revoked.Versions)
	t.mu.Unlock()
	if len(versions) > 0 {
		path := slices.Min(slices.Collect(maps.Keys(versions)))
		_ = t.checkPolicy(ctx, path, versions[path]) // a read that meets the value reports it
	}
}

// revocationCheck returns a check for the entries of one read. It fails for a revoked value, and forgets a revocation that has ended.
// The first revoked value decides for all, so that a read asks the agents only once.
func (t *failover) revocationCheck(ctx context.Context) func(*apiv1.Entry) error {
	var once sync.Once
	var refusal error
	return func(e *apiv1.Entry) error {
		if !t.wasRevoked(e.GetPath(), e.GetVersion()) {
			return nil
		}
		once.Do(func() { refusal = t.checkPolicy(ctx, e.GetPath(), e.GetVersion()) })
		if refusal != nil {
			return refusal
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		t.revoked.forget(e.GetPath())
		return nil
	}
}

// checkPolicy returns an error if the agent in use shows a revoked value only because its policy is outdated. The value counts again
// if a later policy allows it, or if all agents answer and none has the revocation, as after a restore from backup.
// If another agent has the revocation, the client moves there for its next read.
func (t *failover) checkPolicy(ctx context.Context, path, version string) error {
	t.mu.Lock()
	needed := t.revoked.Serial
	t.mu.Unlock()
	serial, err := t.policySerial(ctx)
	if err != nil || serial >= needed {
		return err
	}
	refusal := api.Errorf(api.CodeUnreachable, "the agent in use lacks the policy that has revoked the value of %s: "+
		"the files stay as they are until it has that policy (syncagent acl apply), or another agent answers", path)
	asked := []*apiv1.KnownRequest_Version{{Path: path, Version: version}}
	allAnswer := true
	for kv, use := range t.EachAgent() {
		limited, cancel := context.WithTimeout(ctx, surveyTimeout)
		answers, err := (&client.Client{KV: kv}).Known(limited, asked)
		cancel()
		switch {
		case err != nil || len(answers) != 1:
			allAnswer = false
		case answers[0].GetRevoked():
			t.move(use)
			return refusal
		}
	}
	if allAnswer {
		return nil
	}
	return refusal
}
