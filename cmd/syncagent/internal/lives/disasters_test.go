package lives

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"syncagent/test/wire"
)

// disasters take long, so only a life with more events than one of each kind has them.
var disasters = []event{
	{"months without power", (*life).longPowerCut},
	{"rival handovers", (*life).rivals},
	{"all hosts are lost", (*life).loseAll},
}

// longPowerCut lasts longer than invited hosts may be away. Those that start again stay members; the others are out an hour later.
func (l *life) longPowerCut() bool {
	l.switchOff((awayDays + 1) * day)
	for range 2 { // agents that run for an hour would cost more than all other events, and one longer stop would give them more time
		l.quiet()
		l.switchOff(31 * time.Minute)
	}
	l.grace = false
	for _, h := range l.where(func(h *host) bool {
		return h.member() && h.invitation != nil && h.invitation != l.shared && !h.running()
	}) {
		l.t.Log(h.name, "is overdue")
		h.out, h.overdue, h.outAt = true, true, l.writes
	}
	return true
}

// rivals hands the network to different keys on both sides of a cut. An alarm must follow, and what it advises must help.
func (l *life) rivals() bool {
	sides := l.twoSides()
	if sides == nil {
		return false
	}
	wrong, _ := l.toNewKeys(sides[0][0])
	right, ids := l.toNewKeys(sides[1][0])
	l.heal()
	l.await(func() string {
		for _, side := range sides {
			if !slices.ContainsFunc(side, func(h *host) bool { return h.status().has("rival-handover") }) {
				return "the side of " + side[0].name + " has no alarm about the rival handovers"
			}
		}
		return ""
	})
	hosts := l.live()
	for _, h := range hosts {
		h.stop()
		h.pin(ids)
	}
	for _, h := range hosts {
		h.start()
	}
	l.admins = right
	l.quiet()
	l.checkReplaced(wrong, hosts[0])
	return true
}

// pin writes admin keys into the configuration.
func (h *host) pin(ids []string) {
	text, err := os.ReadFile(h.config())
	must(h.t, err)
	text = regexp.MustCompile(`(?m)^admins: .*$`).ReplaceAll(text, []byte("admins: ["+strings.Join(ids, ", ")+"]"))
	must(h.t, os.WriteFile(h.config(), text, 0o600))
}

// loseAll destroys all running hosts after a backup, and restores that on a new one.
func (l *life) loseAll() bool {
	backup, key := l.newFile(""), pick(l, l.admins)
	partial := fmt.Sprint("--partial=", l.lossAccepted) // a value that no host has would fail the backup and its check
	l.t.Log(pick(l, l.where(func(h *host) bool { return h.live() && h.group == core })).run("backup", backup, partial))
	for _, h := range l.where((*host).running) {
		l.kill(h)
	}
	h := l.newHost(core)
	head := decode[struct{ Token string }](l.t, h.run("restore-backup", "--dry-run", backup, partial, "--admin-key", key, "-o", "json"))[0]
	h.run("join", head.Token, "--name", h.name, "--listen", wire.TCPAddress(h.place))
	r := h.run("restore-backup", backup, "--admin-key", key)
	l.t.Log(r)
	l.heard(r.stderr)
	h.start()
	h.identify()
	return true
}
