//go:build browser

package server

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/test/browser"
	"syncagent/p2p"
)

// dozen is the first eleven hosts of a bigNetwork. Both mirrors of web02 fail, and web01 can be stopped.
type dozen struct {
	*bigNetwork
	stopped atomic.Bool
}

func (n *dozen) Peers() []*apiv1.Peer {
	peers := n.bigNetwork.Peers()[:11]
	peers[0].Connected = !n.stopped.Load()
	return peers
}

func (n *dozen) Report(_ context.Context, peer record.PublicKey) ([]byte, error) {
	r := &apiv1.HostReport{Ready: true, Revision: 1}
	switch i := slices.Index(n.keys, peer); {
	case i == 0 && n.stopped.Load():
		return nil, p2p.ErrNotConnected
	case i == 1:
		for _, name := range []string{"haproxy", "nginx"} {
			code := alarmcode.MirrorIncomplete
			r.Alarms = append(r.Alarms, &apiv1.Alarm{Code: code, Subject: name, Message: "the check refused it", Prefix: "/" + name, Hint: alarmcode.Hint(code, alarmcode.CauseRefused)})
		}
	}
	return proto.Marshal(r)
}

// longMirrors has a name and a path without a place to wrap.
type longMirrors struct{ fake.NoMirrors }

var longPath = "/config/" + strings.Repeat("x", 200)

func (longMirrors) Status() ([]*apiv1.Mirror, []*apiv1.Trigger) {
	return []*apiv1.Mirror{
		{Name: "postfix", Prefix: "/mail", Dir: "/etc/postfix", State: "ok"},
		{Name: strings.Repeat("n", 53), Prefix: longPath, Dir: longPath, State: "incomplete", LastError: "first " + longPath, Notes: []string{longPath}},
	}, []*apiv1.Trigger{{Path: longPath}}
}

func lookAtADozenHosts(tab context.Context, t *testing.T, folder string) {
	n := &dozen{bigNetwork: newBigNetwork()}
	s := startServerWith(t, func(o *Options) {
		o.Name, o.Peers, o.Mirrors, o.Store.(*fake.Store).InForce = "hub1", n, longMirrors{}, n.policy(t)
	})
	s.page.Token = func() string { return "sesame" }
	s.fake.Clock = record.NewHLC(time.Now())
	change := func(path string) {
		t.Helper()
		if _, err := s.client.KV.Put(t.Context(), put(path, "1")); err != nil {
			t.Fatal(err)
		}
	}
	change(longPath)
	change("/" + strings.Repeat("y", 200))
	base := s.plainServer(t)
	open := func(tab context.Context, url string) {
		t.Helper()
		if err := chromedp.Do(tab, chromedp.Navigate(url)); err != nil {
			t.Fatal(err)
		}
		browser.Await(tab, t, `live.textContent == "live"`)
	}
	pictures := func(view string) {
		t.Helper()
		for _, width := range []int{390, 700, 1280} {
			browser.Picture(tab, t, filepath.Join(folder, fmt.Sprintf("dozen-%s-%d.png", view, width)), width, "light")
			browser.Await(tab, t, `[...document.querySelectorAll("section, .scroll, #all")].every((e) => e.scrollWidth <= e.clientWidth)`)
		}
	}

	open(tab, base)
	browser.Await(tab, t, `all.open = true; alarms.innerText.includes("web02 (haproxy, nginx)")`)
	pictures("plain")
	for word, want := range map[string]string{"haproxy": "web02,web02", "postfix": "postfix"} {
		const shown = `[...document.querySelectorAll(".host b, :is(.hosts, .mirrors) td:first-child")].filter((e) => e.checkVisibility()).map((e) => e.textContent).join()`
		browser.Await(tab, t, fmt.Sprintf(`filter.value = %q; filter.dispatchEvent(new Event("input")); unmatched.hidden && %s == %q`, word, shown, want))
	}

	open(tab, strings.Replace(base, "http://", "http://x:sesame@", 1)+"/?names")
	browser.Await(tab, t, `all.open = true`)
	pictures("names")
	browser.Await(tab, t, `window.focused = alarms.querySelector("summary"); focused.focus(); true`)
	change("/a/new")
	n.stopped.Store(true)
	browser.Await(tab, t, `changes.innerText.includes("/a/new") && document.title.includes("1 away")`)
	browser.Await(tab, t, `document.activeElement == focused`)

	for range 7 { // a browser has six connections to a host
		next, closeTab := chromedp.NewContext(tab)
		t.Cleanup(closeTab)
		open(next, base)
		tab = next
	}
	n.stopped.Store(false)
	browser.Await(tab, t, `document.title == "hub1: alarm on 1 host"`)
}
