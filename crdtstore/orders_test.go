package crdtstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// These tests are about which orders to erase a store plans, publishes, accepts and keeps.

func (nd *node) accepted(i erasure.Item) bool { return nd.Erasures().Implies(i) }

func TestG16_OnlyAnAdminErases(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.leak("/x", 0, time.Time{})
	item := n.floor("/x", a.remove("/x"))
	byWriter := n.order(testKey("c"), item)
	if err := a.PublishOrder(t.Context(), byWriter); !errors.Is(err, ErrDenied) {
		t.Errorf("an order of a writer: %v", err)
	}
	n.carry(a, byWriter)
	mixed := n.order(n.admin, item)
	mixed.Slots = append(mixed.Slots, record.Slot{Tags: n.id.Tags("/y")})
	mixed.Sign(n.admin, n.id)
	n.carry(a, mixed)
	for range 2 {
		if got := a.obstacles(item); got != "behind" || !a.hasLeak() {
			t.Fatalf("obstacles: %q, or the value is gone", got)
		}
		a.stop()
		a = n.start("a", a.disk)
	}
}

func TestPublishOrderRefuses(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	v := a.leak("/x", 0, a.AgentTime().Add(time.Hour))
	changed := func(change func(*record.Write)) *record.Write {
		w := n.order(n.admin, n.floor("/x", v))
		change(w)
		return w
	}
	kind := func(k erasure.Kind) *record.Write {
		return n.order(n.admin, erasure.Item{Path: n.id.PathKey("/x"), Version: v, Kind: k})
	}
	for name, c := range map[string]struct {
		order *record.Write
		want  error
	}{
		"unsigned":            {changed(func(w *record.Write) { w.Sig = nil }), record.ErrFormat},
		"changed":             {changed(func(w *record.Write) { w.HLC++ }), record.ErrFormat},
		"empty":               {changed(func(w *record.Write) { w.Slots = nil }), record.ErrFormat},
		"a path":              {changed(func(w *record.Write) { w.Slots[0].Tags = n.id.Tags("/x"); w.Sign(n.admin, n.id) }), record.ErrFormat},
		"floor above a value": {n.order(n.admin, n.floor("/x", record.Version{HLC: v.HLC + 1})), ErrPrecondition},
		"floor not due":       {n.order(n.admin, n.floor("/y", record.Version{HLC: record.NewHLC(a.AgentTime().Add(time.Hour))})), ErrPrecondition},
		"single shown":        {kind(erasure.Single), ErrPrecondition},
		"not expired":         {kind(erasure.Expired), ErrPrecondition},
	} {
		if err := a.PublishOrder(t.Context(), c.order); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if orders, err := a.Orders(); err != nil || len(orders) > 0 {
		t.Errorf("accepted %v, %v", orders, err)
	}
}

func TestOrderWaitsUntilItsFloorIsDue(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	item := n.floor("/x", record.Version{HLC: record.NewHLC(a.AgentTime().Add(time.Hour))})
	n.carry(a, n.order(n.admin, item))
	a.stop()
	a = n.start("a", a.disk)
	if a.put("/x", "now"); a.accepted(item) || a.get("/x") != "now" {
		t.Fatal("the order is accepted, or hides a put")
	}
	n.clock.advance(time.Hour)
	if a.settle(); !a.accepted(item) {
		t.Error("the order is not accepted")
	}
}

func TestG16_AcceptanceFollowsAHandoverAndOutlastsIt(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	next := testKey("next admin")
	v := a.put("/x", "live")
	early, byNext, late := n.floor("/x", v), n.floor("/y", v), n.floor("/z", v)
	n.carry(a, n.order(n.admin, early))
	n.carry(a, n.order(next, byNext))
	mustConfirm([]erasure.Item{early}, a)
	a.apply(n.signedAs(next, 9, n.handOver(t, n.admin, next)))
	n.carry(a, n.order(n.admin, late))
	for range 2 {
		if !a.accepted(early) || !a.accepted(byNext) || a.accepted(late) {
			t.Fatalf("accepted: %v", a.Erasures().Items())
		}
		a.stop()
		a = n.start("a", a.disk)
	}
	mustConfirm([]erasure.Item{early, byNext}, a)
	n.admin = next
	n.erase(a, "/x", false) // a new host would not accept the order of the earlier key
	orders, err := a.Orders()
	if _, due := a.loop.RewriteDue(); err != nil || len(orders) != 3 || due {
		t.Errorf("%d orders, rewrite due: %v, %v", len(orders), due, err)
	}
}

// An earlier release stores the slots of an order, and neither accepts it nor erases anything.
func TestG16_OrderIsObeyedAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.leak("/x", 0, time.Time{})
	item := n.floor("/x", a.remove("/x"))
	order := n.order(testKey("pinned later"), item)
	n.carry(a, order)
	a.stop()
	mustHaveLeak(a)
	n.genesis.Admins = append(n.genesis.Admins, order.Author)
	a = n.start("a", a.disk)
	eventually(t, "the value goes without a request", func() bool { return !a.hasLeak() })
	mustConfirm([]erasure.Item{item}, a)
	if st := a.Stats(); st.Withheld != 0 {
		t.Errorf("%d slots count as withheld", st.Withheld)
	}
}

func TestG16_StartErasesWhatHasComeBack(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	key := schema.SlotKey(n.id.PathKey("/x"), a.leak("/x", 0, time.Time{}))
	a.remove("/x")
	row, _ := a.disk.rows.Get(memRow{key: key})
	items := n.erase(a, "/x", false)
	mustConfirm(items, a)
	a.stop()
	back := disk.NewRows()
	back.Set(key, row.value)
	if err := a.disk.Commit(back); err != nil {
		t.Fatal(err)
	}
	mustHaveLeak(a)
	mustConfirm(items, n.start("a", a.disk))
}

func TestG16_OrderAndFloorOutlastCompactions(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"honest carrier", "place forged", "carrier leaves it out"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			n, a, b, c := three(t, 1)
			a.leak("/x", 0, time.Time{})
			c.pull(a) // and is off for a year
			item := n.floor("/x", a.remove("/x"))
			order := n.order(n.admin, item)
			var err error
			switch how {
			case "carrier leaves it out":
				mark := record.Mark{Incarnation: n.carry(a, order), Seq: 1}
				a.takeBlock(c.self, record.Parcel{Block: n.signedBy("c", 7, order.HLC, mark.Slot(n.id))})
			case "place forged":
				forged := record.Slot{Tags: []record.Tag{n.id.TagOf("/mine"), order.Slots[0].PathKey()}}
				a.takeBlock(c.self, record.Parcel{Block: n.signedBy("c", 7, order.HLC+1, forged)})
				fallthrough
			default:
				err = a.PublishOrder(t.Context(), order)
			}
			if err != nil {
				t.Fatal(err)
			}
			a.obstacles(item)
			if h, err := a.Measure(t.Context()); err != nil || (how == "place forged" && h.Needed < int64(order.Size())) {
				t.Errorf("the order does not count as needed: %+v, %v", h, err)
			}
			for range 4 {
				a.put("/garbage", "x")
				n.compactAfter(100*day, a, b)
			}
			mustHaveLeak(c)
			c.pull(a)
			c.mustGet("/x", "-")
			if got := c.obstacles(item); got != "" || c.hasLeak() {
				t.Errorf("obstacles: %q", got)
			}
		})
	}
}

func TestG16_RestoredHostObeys(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.leak("/x", 0, time.Time{}, Op{Path: "/beside", Value: []byte("stays")})
	before := backupOf(t, a, "a")
	a.put("/x", "rotated")
	items := n.erase(a, "/x", false)
	for i, backup := range [][]byte{before, backupOf(t, a, "a")} {
		dir := t.TempDir()
		if _, err := restoreTo(n, dir, "b", backup); err != nil {
			t.Fatal(err)
		}
		b := n.startOn("b", nil, dir)
		if i == 0 {
			mustHaveLeak(b)
			b.pull(a)
		}
		mustConfirm(items, b)
		if b.tree() != a.tree() {
			t.Errorf("backup %d gives %s", i, b.tree())
		}
	}
}

func TestErasingDoesNotConfirmAnEmptyPathWithAValue(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	b.leak("/x", 0, time.Time{})
	items := n.erase(a, "/x", false)
	b.pull(a)
	for nd, want := range map[*node]int{a: 0, b: 1} {
		nd.obstacles(items...)
		if got, _, err := nd.Erasing(items, []record.Tag{items[0].Path}); err != nil || len(got) != want {
			t.Errorf("%s: %v, %v", nd.name, got, err)
		}
	}
}

// describePlans returns a line for each path: its name, the kinds of its items, and the numbers of new items, versions and versions above.
func describePlans(plans []erasure.PathPlan) string {
	var lines []string
	for _, p := range plans {
		line := p.Path
		for _, i := range p.Items {
			line += []string{erasure.Below: " below", erasure.Expired: " expired", erasure.Single: " single", erasure.None: " none"}[i.Kind]
		}
		line += fmt.Sprintf(" %d/%d/%d", len(p.New), len(p.Versions), p.Newer)
		for i, set := range []bool{p.Stays, p.ForgetsMode, p.Empty} {
			if set {
				line += []string{" stays", " forgets", " empty"}[i]
			}
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func TestPlanErasure(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	write := func(op Op) {
		if _, err := a.Write(t.Context(), []Op{op}); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"/d/live", "/d/live", "/d/stolen", "/d2", "/d/.syncagent-rollout/files/live", "/.syncagent-rollout/files/d/new"} {
		a.put(path, "v")
	}
	write(Op{Path: "/d/private", Mode: 0o600})
	a.remove("/d/private")
	write(Op{Path: "/d/ttl", Expires: a.AgentTime().Add(time.Second)})
	n.clock.advance(time.Minute)
	c.put("/d/stolen", "v")
	c.put("/d/junk", "v")
	b.clock.setOffset(time.Hour)
	b.put("/d/live", "not due")
	a.apply(n.without(c))
	a.pull(b)
	a.pull(c)
	const all = " single 1/1/0; /.syncagent-rollout/files/d/new below 1/0/0 stays; /d/.syncagent-rollout/files/live below 1/0/0 stays; " +
		"/d/live below 1/1/1 stays; /d/new none 1/0/0; /d/private below 1/1/0 forgets; /d/stolen single below 2/1/0 stays; /d/ttl expired 1/1/0"
	for _, c := range []struct{ ask, want string }{
		{"/d/live", "/d/.syncagent-rollout/files/live below 1/0/0 stays; /d/live below 1/1/1 stays"},
		{"/d/new", "/.syncagent-rollout/files/d/new below 1/0/0 stays; /d/new none 1/0/0 empty"},
		{"/d/junk", "/d/junk single 1/1/0"},
		{"/d/ -r", all},
		{"/ -r", all + "; /d2 below 1/0/0 stays"},
		{"/typo -r", "/typo none 1/0/0 empty"},
		{"/d", "add -r"},
		{"/", "add -r"},
		{"/.sys/x", "cannot be erased"},
		{"x", "must begin with /"},
	} {
		path, recursive := strings.CutSuffix(c.ask, " -r")
		plans, err := a.planErasure(path, recursive)
		if got := describePlans(plans); got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v\n got %s\nwant %s", c.ask, err, got, c.want)
		}
	}
	items := n.erase(a, "/", true)
	for range 2 { // before and after the entries have gone
		plans, err := a.planErasure("/", true)
		var again []erasure.Item
		for _, p := range plans {
			again = append(again, p.Items...)
			if len(p.New)+len(p.Versions) > 0 {
				t.Errorf("a repeat has something new: %s", describePlans(plans))
			}
		}
		if err != nil || !slices.Equal(again, items) {
			t.Errorf("a repeat has other items: %s, %v", describePlans(plans), err)
		}
		mustConfirm(items, a)
	}
}

func TestG16_PlanTrustsNoTags(t *testing.T) {
	t.Parallel()
	n, a, _, c := three(t, 1)
	a.apply(n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / rw", "c /mine rw"))
	v := a.put("/foreign/x", "history")
	a.put("/foreign/x", "live")
	n.clock.advance(time.Second)
	forged := record.Slot{Tags: []record.Tag{n.id.TagOf("/mine"), n.id.PathKey("/foreign/x")}}
	a.takeBlock(c.self, record.Parcel{Block: n.signedBy("c", 7, record.NewHLC(a.AgentTime()), forged)})
	if plans, err := a.planErasure("/mine", true); err != nil || describePlans(plans) != "/mine none 1/0/0 empty" {
		t.Errorf("the writer's prefix: %s, %v", describePlans(plans), err)
	}
	if plans, err := a.planErasure("/foreign/x", false); err != nil || len(plans[0].Versions) != 1 || plans[0].Versions[0].Version != v {
		t.Errorf("the path itself: %s, %v", describePlans(plans), err)
	}
	a.takeBlock(c.self, record.Parcel{Block: n.signedBy("c", 8, record.NewHLC(a.AgentTime()), record.Slot{Tags: n.id.Tags("/mine/late")})})
	_, err := a.planErasure("/mine", true)
	if unknown, ok := errors.AsType[*UnknownError](err); !ok || unknown.Reason != NotArrived || !strings.Contains(err.Error(), "c wrote") {
		t.Errorf("a version that has not arrived: %v", err)
	}
}

func TestErasedPathsDoNotCountTowardsTheLimitOfAPlan(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	const limit = 2
	plan := func() (plans []erasure.PathPlan, err error) {
		a.look(func(snap *Snapshot) { plans, err = snap.planErasure(t.Context(), "/d", true, limit) })
		return plans, err
	}
	for i := range 3 * limit {
		path := fmt.Sprint("/d/", i)
		a.put(path, "v")
		a.remove(path)
		if plans, err := plan(); err != nil || len(plans) != i+1 { // hosts are still asked about all
			t.Fatalf("with %d paths: %s, %v", i+1, describePlans(plans), err)
		}
		if i%limit == limit-1 {
			n.erase(a, "/d", true)
		}
	}
	for i := range limit + 1 {
		a.put(fmt.Sprint("/d/", i), "again")
	}
	if _, err := plan(); !errors.Is(err, ErrTooLarge) {
		t.Errorf("with too many new versions: %v", err)
	}
}

func TestPlanNamesConflictCopies(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	const mark = ".conflict-web-1-20300101T000000.000"
	copies := map[string]string{"/d/app.conf": "/d/app" + mark + ".conf", "/d/app": "/d/app" + mark, "/d/.env": "/d/.env" + mark}
	for _, other := range []string{"/d/app.conflict-notes.conf", "/d/app" + mark + ".d/app" + mark + ".conf", "/d/gone" + mark} {
		a.put(other, "v")
	}
	a.remove("/d/gone" + mark)
	n.erase(a, "/d/gone"+mark, false)
	for _, copied := range copies {
		a.put(copied, "v")
	}
	a.remove(copies["/d/app"])
	copies["/d/gone"] = ""
	for path, want := range copies {
		plans, err := a.planErasure(path, false)
		if err != nil || strings.Join(plans[0].ConflictCopies, " ") != want {
			t.Errorf("%s: %+v, %v", path, plans, err)
		}
	}
}
