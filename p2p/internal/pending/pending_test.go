package pending

import (
	"fmt"
	"testing"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
)

// TestWaitingHostsAreBounded: notes end after some minutes, and many from one address push out none of others.
func TestWaitingHostsAreBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := New()
		key := func(i int) record.PublicKey { return record.PublicKey{byte(i), byte(i >> 8), 1} }
		w.Add(key(0), "honest", "10.0.0.1")
		w.Add(key(0), "", "10.0.0.1")
		for i := range 10 * maxHosts {
			w.Add(key(i+1), fmt.Sprint(i), "10.0.0.2")
			time.Sleep(time.Millisecond)
		}
		if len(w.all) != maxHosts || w.all[key(0)] == nil || w.all[key(0)].Name != "honest" {
			t.Errorf("%d notes, honest one: %v", len(w.all), w.all[key(0)])
		}
		time.Sleep(forgetAfter + time.Second)
		w.Add(key(1), "x", "")
		if len(w.all) != 1 {
			t.Errorf("%d notes after their time", len(w.all))
		}
	})
}
