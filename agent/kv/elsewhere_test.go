package kv_test

import (
	"crypto/ed25519"
	"fmt"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// below are the rights to read and to write one prefix.
type below string

func (b below) MayRead(_ *acl.Policy, path string) bool  { return record.Covers(string(b), path) }
func (b below) MayWrite(_ *acl.Policy, path string) bool { return record.Covers(string(b), path) }

func TestRefusalNamesHostsToCallersThatHaveTheRight(t *testing.T) {
	t.Parallel()
	network := record.NetworkID{1}
	s, store, _ := newService(t, network)
	depot := ed25519.NewKeyFromSeed([]byte(strings.Repeat("d", ed25519.SeedSize)))
	text := fmt.Appendf(nil, "syncagent-policy 1\nserial 1\nidentity web1 %s\nidentity depot %s\n* peer\ndepot / rw\n", store.Self, record.KeyOf(depot))
	store.InForce = nil
	if err := store.ApplyPolicy(t.Context(), acl.Sign(acl.SetHeader(text, network, 1), network, depot)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		caller *access.Caller
		told   bool
	}{
		{access.AsAgent("the agent"), true},
		{&access.Caller{Name: "a caller with the right", Rights: below("/certs")}, true},
		{&access.Caller{Name: "a caller without it", Rights: below("/conf")}, false},
	} {
		ctx := access.WithCaller(t.Context(), c.caller)
		_, get := s.Item(ctx, "/certs/key", true)
		_, list := s.Open(ctx, "/certs")
		put := s.CheckWrite(ctx, []crdtstore.Op{{Path: "/certs/key"}})
		for call, err := range map[string]error{"get": get, "list": list, "put": put} {
			if err == nil {
				t.Fatalf("%s: %s is not refused", c.caller.Name, call)
			}
			if hint := kv.ErrorOf(err).Hint; strings.Contains(hint, "depot") != c.told {
				t.Errorf("%s: %s has the hint %q, want the depot named: %v", c.caller.Name, call, hint, c.told)
			}
		}
	}
}
