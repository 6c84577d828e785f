package p2p

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
)

// A boot waits for the value, but an idle host must not wake ten times a second.
func TestSeekerHurriesOnlyAfterItsStart(t *testing.T) {
	holder := newSession(record.KeyOf(testKey(t)), member)
	holder.over = newSession(record.KeyOf(testKey(t)), member)
	for missingFrom, want := range map[time.Duration]time.Duration{
		fetchEvery + hurryEvery/2: fetchEvery + hurryEvery,
		hurryFor + hurryEvery/2:   hurryFor + fetchEvery,
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			sk := &seeker{routes: newRouteTable(), sessions: tableOf(holder.over), log: testLogger(t, "part"),
				holders: func(func(record.PublicKey) bool) (h record.Holders) {
					if time.Since(began) >= missingFrom {
						h.Authors = []record.PublicKey{holder.key}
					}
					return h
				},
				fetch: func(context.Context, *session) (bool, error) {
					cancel()
					return true, nil
				}}
			sk.routes.add(map[record.PublicKey]*session{holder.key: holder})
			sk.run(ctx)
			if got := time.Since(began); got != want {
				t.Errorf("missing from %v, it was asked for at %v", missingFrom, got)
			}
		})
	}
}
