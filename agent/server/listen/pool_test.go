package listen

import (
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestUsersShareConnections(t *testing.T) {
	users := map[rune]owner{'a': {uid: 1}, 'b': {uid: 2}, 'c': {uid: 3}, 'd': {uid: 4}, 'R': {uid: 0, privileged: true}, 'O': {uid: 9, privileged: true}}
	for _, c := range []struct {
		name, opens string
		want        map[rune]int
	}{
		{"one user may have all", "aaaaaa", map[rune]int{'a': 4}},
		{"another gets half", "aaaabbbbaa", map[rune]int{'a': 2, 'b': 2}},
		{"the user with the most gives way", "aaabc", map[rune]int{'a': 2, 'b': 1, 'c': 1}},
		{"root gets in among many users", "abcdRRRR", map[rune]int{'R': 4}},
		{"root gives way to no user", "RRRRa", map[rune]int{'R': 4}},
		{"root gets in beside the agent's user", "OOOOR", map[rune]int{'O': 3, 'R': 1}},
	} {
		p, got := &pool{limit: 4}, map[rune]int{}
		for _, user := range c.opens {
			p.add(&conn{owner: users[user]})
		}
		for _, open := range p.all() {
			for name, user := range users {
				if user == open.owner {
					got[name]++
				}
			}
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: open are %v, want %v", c.name, got, c.want)
		}
	}
}

// A user's systemd gets its credential even if that user holds connections that nobody reads.
func TestRotatingPoolTakesTheNewest(t *testing.T) {
	p, old := &pool{limit: 1, rotate: true}, &conn{}
	p.add(old)
	if surplus := p.add(&conn{}); surplus != old {
		t.Error("the new connection is refused")
	}
}

func TestFullSocketRaisesAnAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := testListeners(Config{})
		var alarm atomic.Value
		l.options.Alarm = func(code, setting, message string) { alarm.Store(code + " " + setting + ": " + message) }
		go l.Run(t.Context()) //nolint:errcheck // it only ends with the test
		l.socket.conns.limit = 3
		last := &conn{owner: owner{uid: 8}}
		for _, c := range []*conn{{owner: owner{uid: 7}}, {owner: owner{uid: 7}}, last} {
			l.socket.conns.add(c)
		}
		l.refused("api.socket")()
		synctest.Wait()
		if got := alarm.Load(); got != "api-busy api.socket: all 3 connections are in use: uid 7 holds the most" {
			t.Errorf("at the limit: %v", got)
		}
		l.socket.conns.remove(last)
		time.Sleep(refreshEvery + time.Second)
		if got := alarm.Load(); got != "api-busy api.socket: " {
			t.Errorf("with room again: %v", got)
		}
	})
}
