package virtual

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/acl"
	"syncagent/test/member"
)

// TestSerialsOfPeersAreKnownAtOnce puts a policy in force on one agent: a moment later it knows of every other one that
// has it too, and the others know it of each other. Whoever looks at the peers right after an apply sees no false lag.
func TestSerialsOfPeersAreKnownAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 10 * time.Millisecond
		f := newFleet(t, 3, latency, 1)
		defer f.close()
		for _, a := range f.agents {
			a.start()
		}
		behind := func(serial uint64) string {
			for _, a := range f.agents {
				peers := a.Node.Peers()
				for _, p := range peers {
					if !p.Connected || p.Serial != serial {
						return fmt.Sprintf("to a%d %s has policy %d", a.place, p.Alias, p.Serial)
					}
				}
				if len(peers) != len(f.agents)-1 {
					return fmt.Sprintf("a%d knows %d peers", a.place, len(peers))
				}
			}
			return ""
		}
		if _, left := within(time.Minute, func() string { return behind(1) }); left != "" {
			t.Fatal(left)
		}
		time.Sleep(time.Minute)
		text := strings.Replace(string(acl.Unsigned(f.Policy)), "serial 1\n", "serial 2\n", 1)
		if err := f.agents[0].Store.SetPolicy(context.Background(), acl.Sign([]byte(text), f.ID, member.KeyOf("admin"))); err != nil {
			t.Fatal(err)
		}
		const limit = 10 * latency
		took, left := within(limit, func() string { return behind(2) })
		if left != "" {
			t.Errorf("after %s: %s", took, left)
		}
	})
}

// TestNewPolicyIsSentOnce holds that each agent gets the text of a new policy from one neighbour, and not from all.
func TestNewPolicyIsSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 8, 20*time.Millisecond, 1)
		defer f.close()
		for _, a := range f.agents {
			a.start()
		}
		f.connect()
		time.Sleep(10 * time.Second)
		noise := make([]byte, 60<<10)                  // does not compress
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
		text := strings.Replace(string(acl.Unsigned(f.Policy)), "serial 1\n", "serial 2\n", 1)
		for part := range slices.Chunk(noise, 50) {
			text += fmt.Sprintf("# %x\n", part)
		}
		f.Policy = acl.Sign([]byte(text), f.ID, member.KeyOf("admin"))
		sent := f.bytesDuring(func() {
			if err := f.agents[0].Store.SetPolicy(context.Background(), f.Policy); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
		})
		for _, a := range f.agents {
			if got := a.Store.Policy().Serial(); got != 2 {
				t.Errorf("a%d has policy %d", a.place, got)
			}
		}
		if size := int64(len(f.Policy)); sent > size*5/4 {
			t.Errorf("each agent sent %d bytes for a policy of %d", sent, size)
		}
	})
}

// TestPolicyComesOnceThereIsRoom holds that an agent whose disk was full gets the policy that it could not store then.
func TestPolicyComesOnceThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, 10*time.Millisecond, 1)
		defer f.close()
		full := new(damage)
		f.agents[1].damage = full
		for _, a := range f.agents {
			a.start()
		}
		f.connect()
		time.Sleep(10 * time.Second)
		full.full.Store(true)
		text := strings.Replace(string(acl.Unsigned(f.Policy)), "serial 1\n", "serial 2\n", 1)
		if err := f.agents[0].Store.SetPolicy(context.Background(), acl.Sign([]byte(text), f.ID, member.KeyOf("admin"))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		full.full.Store(false)
		time.Sleep(time.Minute)
		if got := f.agents[1].Store.Policy().Serial(); got != 2 {
			t.Errorf("a1 has policy %d", got)
		}
	})
}
