package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/test/wire"
)

// mostLive is the number of running members from which no more join.
const mostLive = 5

const day = 24 * time.Hour

// shared are the paths that several hosts write. They are few, so that writes replace each other.
var shared = []string{"/app/a", "/app/b", "/web/a", "/web/b"}

// event is something that happens to a network. It reports false, and changes nothing, if it cannot happen now.
type event struct {
	name   string
	happen func(*life) bool
}

var events = []event{
	{"join", (*life).join},
	{"join", (*life).join},
	{"invite", (*life).invite},
	{"invite", (*life).invite},
	{"die", (*life).die},
	{"leave", (*life).leave},
	{"away", (*life).away},
	{"return", (*life).comeBack},
	{"reinstall", (*life).reinstall},
	{"new disk", (*life).newDisk},
	{"rename", (*life).rename},
	{"retire", (*life).retire},
	{"revoke", (*life).revoke},
	{"end an invitation", (*life).endInvitation},
	{"typo", (*life).typo},
	{"revert", (*life).revert},
	{"handover", (*life).handover},
	{"stolen admin key", (*life).theft},
	{"two admins", (*life).twoAdmins},
	{"cut", (*life).split},
	{"power cut", (*life).powerCut},
}

// write puts or deletes a value on a host.
func (l *life) write(h *host) {
	l.t.Helper()
	paths := slices.DeleteFunc(slices.Clone(shared), func(path string) bool { return !meantFor(h, path) })
	l.writeTo(h, pick(l, append(paths, h.ownPath())))
}

// ownPath is what only the holder of the host's name may write.
func (h *host) ownPath() string { return "/hosts/" + h.name + "/state" }

func (l *life) writeTo(h *host, path string) {
	l.t.Helper()
	time.Sleep(10 * time.Millisecond) // the operator types one command after the other
	w := write{h, fmt.Sprint("write ", l.writes)}
	if l.dice.IntN(3) == 0 && h.tree()[path] != "" {
		w.value = ""
		l.t.Log(h.run("rm", path, h.socket()).line)
	} else {
		l.t.Log(h.run("put", path, w.value, "--mode", "default", h.socket()).line) // the version before it may be lost, and its mode with it
	}
	l.wrote(path, w)
}

// setUp installs a host, which reaches only one member.
func (l *life) setUp(h *host, token string, door *host) {
	l.cut([]*host{h}, door)
	l.t.Log(h.name, "comes by way of", door.name)
	h.run("join", "@"+token, "--name", h.name, "--listen", wire.TCPAddress(h.place), "--peer", door.address())
	h.start()
	h.identify()
}

func (l *life) token(at *host) string { return l.newFile(l.sign(at, "token").stdout) }

// admit installs a host, admits it, and waits until it is filled.
func (l *life) admit(h *host, flags ...string) {
	at := l.anyLive()
	l.setUp(h, l.token(at), l.anyLive())
	l.sign(at, append([]string{"acl", "admit", "identity " + h.name + " " + h.key}, flags...)...)
	l.quiet()
	l.heal()
}

func (l *life) join() bool {
	if len(l.live()) >= mostLive {
		return false
	}
	group := pick(l, []string{core, core, web})
	l.admit(l.newHost(group), "--group", group)
	return true
}

// invite adds a host by an invitation, which may be older than the admin keys and than all running hosts.
func (l *life) invite() bool {
	if len(l.live()) >= mostLive {
		return false
	}
	group := pick(l, []string{core, web, web})
	i := slices.IndexFunc(l.invitations, func(i *invitation) bool { return i.group == group && !i.ended && i != l.shared })
	if i < 0 {
		r := l.sign(l.anyLive(), "acl", "invite", group, "--until", "3650d", "--away", fmt.Sprint(awayDays, "d"), "-o", "json")
		made := decode[struct{ Name, Invitation string }](l.t, r)[1] // after the policy
		i, l.invitations = len(l.invitations), append(l.invitations, &invitation{name: made.Name, file: l.newFile(made.Invitation), group: group})
	}
	door, h := l.anyLive(), l.newHost(group)
	h.invitation = l.invitations[i]
	l.setUp(h, h.invitation.file, door)
	l.quiet()
	l.heal()
	return true
}

// anySpare returns a running member that the network can do without, or nil.
func (l *life) anySpare() *host {
	return pick(l, l.where(func(h *host) bool { return h.live() && l.spare(h) }))
}

// kill destroys a host that gets no last word.
func (l *life) kill(h *host) {
	l.t.Log(h.name, "dies")
	l.cut([]*host{h}, nil)
	h.destroy()
	l.heal()
}

func (l *life) die() bool {
	h := l.anySpare()
	if h != nil {
		l.kill(h)
	}
	return h != nil
}

// leave destroys a host right after its last write.
func (l *life) leave() bool {
	h := l.anySpare()
	if h != nil {
		l.write(h)
		l.t.Log(h.run("leave"))
		l.kill(h)
	}
	return h != nil
}

func (l *life) away() bool {
	h := l.anySpare()
	if h != nil {
		l.t.Log(h.name, "stops")
		h.stop()
	}
	return h != nil
}

// comeBack starts a host that was away. It may be out by now.
func (l *life) comeBack() bool {
	h := pick(l, l.where(func(h *host) bool { return !h.gone && !h.running() }))
	if h != nil {
		l.restart(h)
		l.grace = true
		if h.overdue && !h.revoked && !h.invitation.ended { // the invitation admits it again
			h.out, h.overdue = false, false
		}
	}
	return h != nil
}

// restart starts a host with the address of a running member: all that it knew may be gone.
func (l *life) restart(h *host) {
	l.t.Log(h.name, "starts")
	if h.plainName != "" {
		h.setBootstrap(l.anyLive())
	} else {
		h.run("join", "@"+filepath.Join(h.dir, "network.token"), "--peer", l.anyLive().address())
	}
	h.start()
}

// reinstall gives a named host a new key, at the same address.
func (l *life) reinstall() bool {
	old := pick(l, l.where(func(h *host) bool { return h.member() && h.invitation == nil && h.plainName == "" && l.spare(h) }))
	if old == nil || !old.running() && len(l.live()) >= mostLive {
		return false
	}
	if old.running() {
		l.writeTo(old, old.ownPath())
		l.quiet()
	}
	l.kill(old)
	l.putOut(old)
	h := l.newHost(old.group)
	h.name, h.place = old.name, old.place
	l.admit(h, "--replace")
	if l.dice.IntN(2) == 0 { // the old machine turns out to have been broken into
		l.revokeAt(l.anyLive(), old)
	}
	return true
}

func (l *life) newDisk() bool {
	h := l.anySpare()
	if h == nil {
		return false
	}
	h.stop()
	must(l.t, os.RemoveAll(filepath.Join(h.dir, "data")))
	l.restart(h)
	return true
}

// rename changes the name in the configuration, and in the policy if that has it. An invited host keeps its first name.
func (l *life) rename() bool {
	h, at := l.anyLive(), l.anyLive()
	name := fmt.Sprint("renamed", l.writes)
	if h.invitation == nil && h.plainName == "" {
		text := regexp.MustCompile(`\b`+h.name+`\b`).ReplaceAllString(at.run("acl", "show").stdout, name)
		l.insist(at, "acl", "apply", l.newFile(text+"\n"))
		h.name = name
		l.quiet()
	}
	l.t.Log(h.name, "restarts as", name)
	h.stop()
	h.setName = name
	h.start()
	return true
}

// putOut notes that a host is no member any more. It runs on, to try to get back in, until the next one is out.
func (l *life) putOut(h *host) {
	for _, other := range l.where(func(o *host) bool { return o.out && o != h && !o.gone }) {
		other.destroy()
	}
	if !h.out {
		h.out, h.outAt = true, l.writes
	}
}

func (l *life) retire() bool {
	h := pick(l, l.where(func(h *host) bool { return h.member() && l.spare(h) }))
	if h != nil {
		l.retireAt(l.anyLive(h), h)
	}
	return h != nil
}

func (l *life) retireAt(at, h *host) {
	l.insist(at, "acl", "retire", h.name)
	l.putOut(h)
	awaitRetirement()
}

// awaitRetirement lets the date of a retirement pass, which is up to a second ahead. Until then, writes still count. And a host that is
// installed before an invitation ends cannot catch up from the hosts of that invitation alone.
func awaitRetirement() { time.Sleep(2 * time.Second) }

// revoke may hit a key that was retired or replaced long ago.
func (l *life) revoke() bool {
	h := pick(l, l.where(func(h *host) bool { return !h.revoked && l.spare(h) }))
	if h != nil {
		l.revokeAt(l.anyLive(h), h)
	}
	return h != nil
}

func (l *life) revokeAt(at, h *host) {
	l.t.Log("revoke", h.name)
	l.noteRetired(l.sign(at, "acl", "revoke", h.key, "--drop").stderr)
	l.putOut(h)
	h.revoked = true
}

// noteRetired ends the invitations that a command says it has retired.
func (l *life) noteRetired(printed string) {
	for _, i := range l.invitations {
		if strings.Contains(printed, "the invitation "+i.name+" is retired") {
			i.ended, i.toRenew = true, true
			awaitRetirement()
		}
	}
}

// endInvitation retires an invitation, or revokes it with its hosts.
func (l *life) endInvitation() bool {
	i := pick(l, l.invitations)
	if i == nil || i.revoked {
		return false
	}
	guests := l.where(func(h *host) bool { return h.invitation == i })
	switch {
	case !i.ended && l.dice.IntN(2) == 0:
		l.insist(l.anyLive(), "acl", "retire", i.name)
		awaitRetirement()
	case l.spare(guests...):
		printed := l.sign(l.anyLive(guests...), "acl", "revoke", i.name, "--drop").stderr
		for _, h := range guests {
			if h.member() || strings.Contains(printed, "\n  "+h.name+"\n") { // listed among its hosts, not in a retired line
				l.putOut(h)
				h.revoked = true
			}
		}
		i.revoked = true
	default:
		return false
	}
	i.ended = true
	return true
}

// typo misspells the path of a rule, and reverts that once all hosts have it.
func (l *life) typo() bool {
	at := l.anyLive()
	good := at.status().Policy // after rival handovers, two policies have its serial
	rule := strings.Fields(pick(l, strings.Split(strings.TrimSpace(rules), "\n")[2:]))
	file := l.edited(at, strings.Join(rule, " "), rule[0]+" /typo"+rule[1]+" "+rule[2])
	l.t.Log("typo in", rule)
	flag := pick(l, []string{"--yes", "--keep", "--drop"})
	if r := l.trySign(at, "acl", "apply", file, flag); r.code != cli.ExitOK {
		return true
	}
	l.await(func() string {
		if slices.ContainsFunc(l.live(), func(h *host) bool { return h.status().Policy == good }) {
			return "a host lacks the policy with the typo"
		}
		return ""
	})
	if l.dice.IntN(3) == 0 { // nobody notices it for long
		l.powerCut()
		time.Sleep(10 * time.Second)
	}
	l.insist(l.anyLive(), "acl", "revert", good)
	return true
}

// revert changes a rule, removes hosts, and takes the rule back. The hosts stay out.
func (l *life) revert() bool {
	at := l.anyLive()
	good := at.status().Policy
	l.sign(at, "acl", "apply", l.edited(at, "@web peer\n", "@web peer\n@web /unused read\n"))
	l.quiet()
	l.retire()
	l.quiet()
	pick(l, []func() bool{l.revoke, l.endInvitation})()
	l.quiet()
	l.insist(l.anyLive(), "acl", "revert", good)
	return true
}

func (l *life) handover() bool {
	l.handOver(l.anyLive())
	return true
}

// handOver replaces both admin keys, and requires that the old ones can do nothing.
func (l *life) handOver(at *host, flags ...string) {
	old := l.admins
	l.admins, _ = l.toNewKeys(at, flags...)
	l.quiet()
	l.checkReplaced(old, at)
}

// toNewKeys hands the network to two new keys and one for the safe. No host is too old, so it needs no --cut-off, whoever is away.
func (l *life) toNewKeys(at *host, flags ...string) (files, ids []string) {
	first, firstID := l.newKey(at)
	second, secondID := l.newKey(at)
	_, safeID := l.newKey(at)
	r := at.try(append([]string{"acl", "handover", first, secondID, safeID, "--admin-key", l.admins[0], "--admin-key", l.admins[1]}, flags...)...)
	l.t.Log(r)
	if r.code != cli.ExitOK && !l.rightlyUnconfirmed(at, r) {
		l.t.Fatal("the admins cannot hand over")
	}
	l.heard(r.stderr)
	l.noteRetired(r.stderr)
	return []string{first, second}, []string{firstID, secondID, safeID}
}

// theft has a thief admit a key with the key of an admin. The admins hand the network over, from the last good policy.
func (l *life) theft() bool {
	at := l.anyLive()
	good := at.status().Policy
	_, thief := l.newKey(at)
	l.sign(at, "acl", "admit", "identity thief "+thief)
	l.quiet()
	l.handOver(l.anyLive(), "--from", good, fmt.Sprint("--drop=", l.lossAccepted)) // only the thief might have a version that readers await
	return true
}

// twoSides cuts the running members into two parts. It returns nothing if there is only one member.
func (l *life) twoSides() [][]*host {
	all := l.live()
	if len(all) < 2 {
		return nil
	}
	l.dice.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	at := 1 + l.dice.IntN(len(all)-1)
	l.cut(all[:at], nil)
	l.t.Log("cut")
	return [][]*host{all[:at], all[at:]}
}

// split has both sides of a cut write.
func (l *life) split() bool {
	sides := l.twoSides()
	if sides == nil {
		return false
	}
	time.Sleep(pick(l, []time.Duration{0, 45 * time.Second}))
	for range 4 {
		l.write(pick(l, pick(l, sides)))
	}
	l.heal()
	return true
}

// twoAdmins changes the policy on both sides of a cut. Hosts stay out whichever text wins; a rule stays, or the merge names it.
func (l *life) twoAdmins() bool {
	sides := l.twoSides()
	if sides == nil {
		return false
	}
	desks := []*host{sides[0][0], sides[1][0]}
	var added []string
	for _, at := range desks {
		h := pick(l, l.where(func(h *host) bool { return h.member() && !slices.Contains(desks, h) && l.spare(h) }))
		if h != nil {
			pick(l, []func(at, h *host){l.retireAt, l.revokeAt})(at, h)
		}
		if h == nil || l.dice.IntN(2) == 0 {
			path := fmt.Sprint("/unused/", l.files, "/x")
			l.sign(at, "acl", "apply", l.edited(at, "@web peer\n", "@web peer\n@web "+path+" read\n"))
			added = append(added, path)
		}
	}
	l.heal()
	l.forked = true
	l.quiet()
	l.checkMembers()
	at := l.anyLive()
	text := at.run("acl", "show").stdout + "\n"
	printed := l.sign(at, "acl", "apply", l.newFile(text), "--merge").stderr
	for _, path := range added {
		if !strings.Contains(text+printed, path) {
			l.t.Fatalf("the rule for %s is lost, and the merge did not name it", path)
		}
	}
	l.forked = false
	return true
}

// powerCut switches all hosts off for longer than they keep what is void or replaced.
func (l *life) powerCut() bool {
	l.switchOff(10 * day)
	return true
}

func (l *life) switchOff(d time.Duration) {
	l.t.Log("all hosts are off for", d)
	running := l.where((*host).running)
	for _, h := range running {
		h.stop()
	}
	time.Sleep(d)
	l.grace = true
	for _, h := range running {
		h.start()
	}
}
