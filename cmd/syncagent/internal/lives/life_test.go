package lives

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/test/wire"
)

// places is the number of addresses that a life can use up.
const places = 1000

// rules replace the rule of the first policy. They are how the operator writes down meantFor.
const rules = `group @web
@web peer
@hosts /app read
@hosts /app write
@hosts /web read
@hosts /web write
@hosts /hosts read
@hosts /hosts/{self} write
@web /web read
@web /web write
@web /hosts/{self} rw
`

// life is a network and its operator.
type life struct {
	*model
	t       *testing.T
	dice    *rand.Rand
	dir     string
	network *wire.Network
	cuts    map[wire.Link]bool // of the network

	kinds       []event // that can happen
	deck        []event // that have not had their turn
	hosts       []*host // all that ever were
	invitations []*invitation
	shared      *invitation // of the one file for all hosts; nil: there is none
	admins      []string    // the files of the present keys
	files       int         // made so far
	forked      bool        // two admins have changed the policy, and nobody has merged yet
	grace       bool        // a host may have been off within the last hour, and then still counts overdue hosts as members
}

// newLife makes a network of one host, with two admins and a third key in the safe. It ends with the test.
func newLife(t *testing.T, seed uint64, oneFile bool) *life {
	dir, err := os.MkdirTemp("", "life") // the name of a test is too long for a socket
	must(t, err)
	l := &life{model: newModel(), kinds: events, t: t, dice: rand.New(rand.NewPCG(seed, 0)), dir: dir, network: wire.New(places, 5*time.Millisecond, seed)}
	t.Cleanup(func() {
		for _, h := range l.hosts {
			h.stop()
		}
		l.network.Close()
		time.Sleep(time.Minute) // a bubble must outlive its goroutines
		must(t, os.RemoveAll(dir))
	})
	first := l.newHost(core)
	second, secondID := l.newKey(first)
	found := l.foundByInit
	if oneFile {
		found = l.foundByFile
		l.deck = []event{{"grow", (*life).grow}, {"rebuild", (*life).rebuild}} // first, while the invitation is open
		l.kinds = slices.Concat(events, l.deck)
	}
	_, safeID := l.newKey(first) // nobody needs its file
	l.admins = []string{found(first, secondID+","+safeID), second}
	l.sign(first, "acl", "apply", l.edited(first, "@hosts   /  rw\n", rules))
	for range 20 { // so that the cost of a young network does not depend on a few dice
		l.write(first)
	}
	return l
}

// foundByInit starts the host that makes the network, and returns the file of the admin key.
func (l *life) foundByInit(first *host, otherAdmins string) string {
	first.run("init", "--name", first.name, "--listen", wire.TCPAddress(first.place), "--admin", otherAdmins)
	admin := l.newFile("")
	must(l.t, os.Rename(filepath.Join(first.dir, "admin.key"), admin))
	first.start()
	first.identify()
	return admin
}

// newHost returns an empty machine at a new address.
func (l *life) newHost(group string) *host {
	name := fmt.Sprint("h", len(l.hosts))
	m := &machine{t: l.t, network: l.network, place: len(l.hosts), dir: filepath.Join(l.dir, name)}
	h := &host{machine: m, name: name, group: group}
	l.hosts = append(l.hosts, h)
	return h
}

// identity is what `id` and `hosts` print of a host.
type identity struct {
	Name string
	Key  string `json:"peer_id"`
}

func (h *host) identify() {
	id := decode[identity](h.t, h.run("id", "-o", "json"))[0]
	h.name, h.key = id.Name, id.Key
}

// address is where others reach the host.
func (h *host) address() string { return wire.TCPAddress(h.place) + "/p2p/" + h.key }

// destroy ends a host for good.
func (h *host) destroy() {
	h.stop()
	h.gone = true
	must(h.t, os.RemoveAll(h.dir))
}

func (l *life) newFile(text string) string {
	l.files++
	file := filepath.Join(l.dir, fmt.Sprint("file", l.files))
	must(l.t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func (l *life) newKey(at *host) (file, id string) {
	l.files++
	file = filepath.Join(l.dir, fmt.Sprint("key", l.files))
	return file, decode[identity](l.t, at.run("id", "new", "spare", "--out", file, "-o", "json"))[0].Key
}

// edited returns a file with the policy in force, in which the operator has replaced a text.
func (l *life) edited(at *host, from, to string) string {
	text := at.run("acl", "show").stdout + "\n"
	if !strings.Contains(text, from) {
		l.t.Fatalf("the policy has lost %q:\n%s", from, text)
	}
	return l.newFile(strings.ReplaceAll(text, from, to))
}

// trySign runs a command of one of the admins. The model believes what a successful one prints.
func (l *life) trySign(at *host, args ...string) result {
	l.t.Helper()
	r := at.try(slices.Concat(args, []string{"--admin-key", pick(l, l.admins), at.socket()})...)
	l.t.Log(r)
	onlyAdds := args[0] != "acl" || args[1] == "invite" || (args[1] == "admit" && !slices.Contains(args, "--replace"))
	if !onlyAdds && l.rightlyUnconfirmed(at, r) { // the admin keeps the agent running
		r.code = cli.ExitOK
	}
	if r.code == cli.ExitPartly && strings.Contains(r.stderr, "may be registrations") { // it is in force, and no host here registers
		r.code = cli.ExitOK
	}
	if r.code == cli.ExitOK {
		l.heard(r.stderr)
	}
	return r
}

// rightlyUnconfirmed reports whether a change has failed because it is in force on one host only, which reaches no member that remains.
func (l *life) rightlyUnconfirmed(at *host, r result) bool {
	if r.code != cli.ExitReplicas || !strings.Contains(r.stderr, "on this host only") {
		return false
	}
	members := at.look("hosts").stdout
	return !slices.ContainsFunc(l.live(), func(h *host) bool {
		return h != at && !l.cuts[wire.Link{From: at.place, To: h.place}] && strings.Contains(members, `"peer_id":"`+h.key+`"`)
	})
}

// sign is trySign for a command that must succeed.
func (l *life) sign(at *host, args ...string) result {
	l.t.Helper()
	r := l.trySign(at, args...)
	if r.code != cli.ExitOK {
		l.t.Fatal("the admin cannot go on")
	}
	return r
}

// insist is sign for an operator who answers a refusal with --keep, and another one with --drop.
func (l *life) insist(at *host, args ...string) {
	l.t.Helper()
	if l.trySign(at, args...).code != cli.ExitOK && l.trySign(at, append(args, "--keep")...).code != cli.ExitOK {
		l.sign(at, append(args, "--drop")...)
	}
}

// where returns the hosts for which a condition holds.
func (l *life) where(is func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(l.hosts), func(h *host) bool { return !is(h) })
}

func (l *life) live() []*host { return l.where((*host).live) }

// anyLive returns a running member other than these.
func (l *life) anyLive(except ...*host) *host {
	return pick(l, l.where(func(h *host) bool { return h.live() && !slices.Contains(except, h) }))
}

// spare reports whether the network has all values without these hosts. The operator destroys no last copy.
func (l *life) spare(hosts ...*host) bool {
	return slices.ContainsFunc(l.live(), func(h *host) bool { return h.group == core && !slices.Contains(hosts, h) })
}

// pick returns one of a list, or the zero value if it is empty.
func pick[T any](l *life, from []T) (one T) {
	if len(from) > 0 {
		one = from[l.dice.IntN(len(from))]
	}
	return one
}

// cut separates some hosts from all others but one, which may be nil. It ends all earlier cuts.
func (l *life) cut(some []*host, but *host) {
	links := map[wire.Link]bool{}
	for _, a := range some {
		for _, b := range l.hosts {
			if b != but && !slices.Contains(some, b) && (but == nil || b.place != but.place) {
				links[wire.Link{From: a.place, To: b.place}], links[wire.Link{From: b.place, To: a.place}] = true, true
			}
		}
	}
	l.cuts = links
	l.network.Set(links, 0)
}

func (l *life) heal() { l.cut(nil, nil) }
