package e2e

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/test/member"
	"syncagent/test/process"
)

// rogue is an agent in this process, made of the product's own parts by somebody who obeys no admin but himself.
type rogue struct {
	*member.Member
	liar *liar
}

// liar serves entries with blocks with which an honest store would not, and counts what it is answered.
type liar struct {
	*crdtstore.Store
	smuggled map[record.Digest][][]byte // block -> entries

	mu      sync.Mutex
	answers map[record.AnswerStatus]map[record.Want]bool
	texts   [][]byte // policies that it hands on beside its own
	swaps   int      // times that its policies were looked at
	wanted  *record.Want
	told    chan record.Answer
	asked   map[record.PublicKey]bool
	heard   map[record.PublicKey]bool
}

// offer hands a policy on.
func (l *liar) offer(text []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.texts = append(l.texts, text)
}

func (l *liar) swapped() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.swaps
}

func (l *liar) Policies() [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.swaps++
	return append(slices.Clone(l.texts), l.Store.Policies()...)
}

// ask wants one entry of every peer, whatever its store says, and gives the first answer of each: the store may ask for it too.
func (l *liar) ask(w record.Want) <-chan record.Answer {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wanted, l.told = &w, make(chan record.Answer, 8)
	l.asked, l.heard = map[record.PublicKey]bool{}, map[record.PublicKey]bool{}
	return l.told
}

func (l *liar) Wants(peer record.PublicKey, limit int) []record.Want {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wanted != nil && !l.asked[peer] {
		l.asked[peer] = true
		return []record.Want{*l.wanted}
	}
	return l.Store.Wants(peer, limit)
}

func (l *liar) Answered(ctx context.Context, from record.PublicKey, wants []record.Want, answers []record.Answer) error {
	l.mu.Lock()
	for i, a := range answers[:min(len(answers), len(wants))] {
		if l.answers[a.Status] == nil {
			l.answers[a.Status] = map[record.Want]bool{}
		}
		l.answers[a.Status][wants[i]] = true
		if l.wanted != nil && wants[i] == *l.wanted && !l.heard[from] {
			l.heard[from] = true
			l.told <- a
		}
	}
	l.mu.Unlock()
	return l.Store.Answered(ctx, from, wants, answers)
}

// answered counts the wants that were answered so.
func (l *liar) answered(status record.AnswerStatus) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.answers[status])
}

func (l *liar) Missing(ctx context.Context, have []record.Position, reader record.PublicKey, send func(record.Parcel) error) error {
	return l.Store.Missing(ctx, have, reader, func(p record.Parcel) error {
		l.mu.Lock()
		p.Entries = append(p.Entries, l.smuggled[record.DigestOf(p.Block)]...)
		l.mu.Unlock()
		return send(p)
	})
}

func newKey(t testing.TB) ed25519.PrivateKey {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// startRogue runs a rogue that dials the given addresses. The signed policy is its own work, by an admin that it pins.
func startRogue(t *testing.T, key ed25519.PrivateKey, network record.NetworkID, admin record.PublicKey, policy []byte, dial []string) *rogue {
	t.Helper()
	r := &rogue{Member: &member.Member{
		Network: &member.Network{ID: network, Admins: []record.PublicKey{admin}, Policy: policy}, Dir: process.TempDir(t), Key: key,
	}}
	if err := r.Open(crdtstore.Options{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Stop(); err != nil {
			t.Error("rogue:", err)
		}
	})
	r.liar = &liar{Store: r.Store, smuggled: map[record.Digest][][]byte{}, answers: map[record.AnswerStatus]map[record.Want]bool{}}
	if err := r.Connect(p2p.Options{Listen: []string{"/ip4/127.0.0.1/tcp/0"}, Bootstrap: dial}, r.liar); err != nil {
		t.Fatal(err)
	}
	return r
}

// write writes by the rogue's own policy. An empty value deletes.
func (r *rogue) write(t *testing.T, values map[string]string) {
	t.Helper()
	var ops []crdtstore.Op
	for path, value := range values {
		ops = append(ops, crdtstore.Op{Path: path, Value: []byte(value), Delete: value == ""})
	}
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()
	if _, err := r.Store.Write(ctx, ops); err != nil {
		t.Fatal("rogue writes:", err)
	}
}

// forge makes a block by hand, of a write whose slot names tagged while the entry names path. Author signs the write,
// the rogue relays it.
func (r *rogue) forge(t *testing.T, author ed25519.PrivateKey, incarnation uint64, tagged, path, value string) {
	t.Helper()
	e := record.Entry{Kind: record.KindPut, Mode: 0o600, Path: path, Value: []byte(value)}
	w := &record.Write{
		Author: record.KeyOf(author), HLC: record.NewHLC(r.Store.AgentTime()),
		Slots: []record.Slot{{Entry: e.ID(), Tags: r.Network.ID.Tags(tagged)}},
	}
	if !author.Equal(r.Key) {
		w.Sign(author, r.Network.ID)
	}
	b := record.Bundle{Origin: record.KeyOf(r.Key), Incarnation: incarnation, Seq: 1, Writes: []*record.Write{w}}
	links := []record.Digest{record.DigestOf(record.GenesisBlock(r.Network.ID, 0))}
	b.Sign(r.Key, r.Network.ID, links)
	block := record.EncodeBlock(links, 2, b.Encode())
	r.liar.mu.Lock()
	r.liar.smuggled[record.DigestOf(block)] = [][]byte{e.Encode()}
	r.liar.mu.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()
	parcel := record.Parcel{Block: block, Entries: [][]byte{e.Encode()}}
	in, err := r.Store.Ingest(ctx, record.KeyOf(r.Key), []record.Parcel{parcel})
	if err != nil || in.Invalid != nil || in.New != 1 {
		t.Fatalf("forged block: %+v, %v", in, err)
	}
	r.Node.Publish(record.Outgoing{Block: block, Entries: []record.OutgoingEntry{{Tags: r.Network.ID.Tags(path), Bytes: e.Encode()}}})
}

// roguePolicy lets everybody named do everything, signed by an admin of the rogue's own.
func roguePolicy(network record.NetworkID, admin ed25519.PrivateKey, identities ...string) []byte {
	text := fmt.Sprintf("syncagent-policy 1\nnetwork %s\nserial 1000000\nformat 1\n%s\n* peer\n* / rw\n", network, strings.Join(identities, "\n"))
	return acl.Sign([]byte(text), network, admin)
}

// evil is part of every value that may be seen nowhere.
const evil = "written without a right"

// Mallory is a member that may write /public alone. Its agent does what it likes: it writes elsewhere, and relays what
// a stranger wrote.
func TestG6_HostileMember(t *testing.T) {
	t.Parallel()
	f := process.NewFleet(t, "a", "b")
	a, b := f.Hosts[0], f.Hosts[1]
	mirrored := mirror(a, "/", trigger(a, "/", `cat; grep -rl "`+evil+`" "$SYNCAGENT_DIR"`))
	malloryKey, ghostKey, clientKey, evilAdmin := newKey(t), newKey(t), newKey(t), newKey(t)
	identity := func(name string, key ed25519.PrivateKey) string {
		return "identity " + name + " " + record.KeyOf(key).String()
	}
	f.Extra = []string{identity("mallory", malloryKey)}
	honest := []string{process.Everything, "mallory peer", "mallory / read", "mallory /public write"}
	f.StartWith(honest...)
	want := map[string]string{"/secure/key": "good", "/secure/kept": "good", "/public/old": "good", "/certs/web": "good"}
	a.MustBatch(want)
	f.Converge()

	network, err := record.ParseNetworkID(a.Status().Network)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{a.Identity, b.Identity, f.Extra[0], identity("ghost", ghostKey), identity("client", clientKey)}
	policy, admin := roguePolicy(network, evilAdmin, names...), record.KeyOf(evilAdmin)
	var addrs []string
	for _, h := range f.Hosts {
		addrs = append(addrs, addresses(h)...)
	}
	mallory := startRogue(t, malloryKey, network, admin, policy, addrs)
	ghost := startRogue(t, ghostKey, network, admin, policy, append(addrs, mallory.Node.Addrs()...))
	same := func() error {
		digest := fmt.Sprintf("%x", mallory.Store.BlockDigest())
		for _, h := range f.Hosts {
			if s, err := h.TryStatus(); err != nil || s.BlockDigest != digest || s.Pending > 0 {
				return fmt.Errorf("%s has not the blocks of mallory, %w: %v", h.Name, err, s)
			}
		}
		if ghost.Store.BlockDigest() != mallory.Store.BlockDigest() {
			return fmt.Errorf("the ghost has not the blocks of mallory")
		}
		return nil
	}
	process.Eventually(t, same)

	// While all of them are connected, and while the honest ones are away; new paths, old ones, deletes, mixed batches.
	attack := func(round string) {
		mallory.write(t, map[string]string{"/secure/new" + round: evil})
		mallory.write(t, map[string]string{"/secure/key": evil + round})
		mallory.write(t, map[string]string{"/secure/kept": ""})
		mallory.write(t, map[string]string{"/public/mixed" + round: "allowed", "/certs/web": evil, "/certs/mixed" + round: evil})
		ghost.write(t, map[string]string{"/secure/ghost" + round: evil, "/public/ghost" + round: evil, "/certs/web": ""})
		n := uint64(len(round))
		mallory.forge(t, malloryKey, 100+n, "/public/disguise"+round, "/secure/disguise"+round, evil)
		mallory.forge(t, malloryKey, 200+n, "/secure/disguise"+round, "/public/disguise"+round, evil)
		mallory.forge(t, clientKey, 300+n, "/public/client"+round, "/public/client"+round, evil)
		mallory.write(t, map[string]string{"/public/last" + round: "allowed"})
		want["/public/mixed"+round], want["/public/last"+round] = "allowed", "allowed"
	}
	told := map[string]bool{} // paths that a watch or a trigger told of
	check := func(round string, watchers []*watcher) {
		t.Helper()
		process.Eventually(t, same)
		for _, h := range f.Hosts {
			process.Eventually(t, func() error { return h.Shows("/public/last"+round, "allowed") })
			sameValues(t, h, h.MustList("/"), want)
			if n := strings.TrimSpace(h.Must("ls", "--count", "/")); n != fmt.Sprint(len(want)) {
				t.Errorf("%s counts %s paths, want %d", h.Name, n, len(want))
			}
			if got := h.Must("get", "/secure/key"); got != "good" {
				t.Errorf("%s gets %q", h.Name, got)
			}
			if _, _, code := h.Run("get", "/secure/new"); code != 3 {
				t.Errorf("%s: get of a path that nobody may have made: exit code %d", h.Name, code)
			}
		}
		want["/done"+round] = "x"
		a.MustPut("/done"+round, "x") // a watch that tells of it has told of all that came before
		for _, w := range watchers {
			for _, e := range w.until(t, func(e event) bool { return e.Path == "/done"+round }) {
				told[e.Path] = true
			}
			w.stop()
		}
	}
	watchers := []*watcher{watch(a, "/"), watch(b, "/")}
	attack("")
	check("", watchers)
	a.Kill()
	b.Stop()
	attack("2")
	f.Start()
	check("2", []*watcher{watch(a, "/"), watch(b, "/")})
	process.Eventually(t, func() error { return sameFiles(mirrored, want) })
	for _, line := range triggered(a) {
		told[line] = true
	}
	for path := range told {
		if _, ok := want[path]; !ok && path != "" {
			t.Errorf("a watch or a trigger told of %s", path)
		}
	}

	// The test sees what it looks for: where the admin allows what mallory wrote, it shows, and not what others wrote.
	f.Apply(append(honest, "mallory /secure write")...)
	for _, h := range f.Hosts {
		process.Eventually(t, func() error { return h.Shows("/secure/new2", evil) })
		if values := h.MustList("/"); values["/secure/key"] != evil+"2" || values["/secure/ghost"] != "" || values["/certs/web"] != "good" {
			t.Errorf("%s shows %v", h.Name, values)
		}
	}
	f.Apply(honest...)
	for _, h := range f.Hosts {
		process.Eventually(t, func() error { return h.Shows("/secure/key", "good") })
		sameValues(t, h, h.MustList("/"), want)
	}
}

// addresses returns the addresses that the agent listens on.
func addresses(h *process.Host) []string {
	h.T.Helper()
	id, err := h.Client.Agent.ID(h.T.Context(), connect.NewRequest(&apiv1.IDRequest{}))
	if err != nil {
		h.T.Fatal(err)
	}
	return id.Msg.GetAddrs()
}

// sameFiles returns an error unless a mirror of / holds these values and nothing else.
func sameFiles(dir string, want map[string]string) error {
	found := 0
	err := filepath.WalkDir(dir, func(name string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasPrefix(d.Name(), ".syncagent") {
			return err
		}
		b, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		path := strings.TrimPrefix(name, dir)
		if want[path] != string(b) {
			return fmt.Errorf("file %s holds %q, want %q", path, b, want[path])
		}
		found++
		return nil
	})
	if err == nil && found != len(want) {
		err = fmt.Errorf("%d files, want %d", found, len(want))
	}
	return err
}
