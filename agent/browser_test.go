//go:build browser

package agent_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/chromedp/chromedp"

	"syncagent/agent"
	"syncagent/agent/agenttest"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/test/browser"
	"syncagent/internal/test/testkit"
	"syncagent/sync/spec"
)

const (
	pageToken = "sixteen-bytes-or-more"
	// oddPath has all that a page might take for markup or punctuation.
	oddPath = "/secret/app/a  `b`: c.conf"
)

// startFleet starts hub, which may read everything and has a token, guest, which may read nothing of the others, and web1, whose
// mirrors and registrations fail. It returns the URLs of the pages of the first two, and a function that writes on hub.
func startFleet(t *testing.T) (hubURL, guestURL string, put func(path string)) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	network := agenttest.Genesis()
	var configs []agent.Config
	rules := []string{"* peer", "hub / rw", "web1 /secret rw", "guest /guest rw"}
	for _, name := range []string{"hub", "guest", "web1"} {
		c, key, err := network.NewHost(t.TempDir(), name)
		must(err)
		c.API.HTTP, c.Store.MinFree = fmt.Sprint("127.0.0.1:", testkit.Port(t)), 16<<20
		configs, rules = append(configs, c), append([]string{fmt.Sprint("identity ", name, " ", key)}, rules...)
	}
	hub, guest, web1 := &configs[0], &configs[1], &configs[2]
	hub.API.TokenFile = filepath.Join(t.TempDir(), "token")
	must(os.WriteFile(hub.API.TokenFile, []byte(pageToken), 0o600))
	for _, m := range []spec.Mirror{{Prefix: "/secret/app"}, {Name: "nginx/sites", Prefix: "/secret/app"}, {Prefix: "/secret/{self}"}} {
		m.Dir, m.Mode, m.Check = t.TempDir(), "pull", []string{"sh", "-c", "echo OUTPUT; false"}
		web1.Mirrors = append(web1.Mirrors, m)
	}
	web1.Registrations = []spec.Registration{
		{Name: "backend", Path: "/secret/up/{self}", Text: "VALUE", TTL: spec.Duration(time.Minute), Probe: []string{"false"}},
		{Path: "/secret-too/{self}", Text: "VALUE"},
	}
	var bootstrap []string
	for _, c := range configs {
		port := testkit.Port(t)
		c.Listen, c.Bootstrap = []string{fmt.Sprint("/ip4/127.0.0.1/tcp/", port)}, bootstrap
		must(os.WriteFile(c.PolicyFile(), network.Policy(1, nil, rules...), 0o600))
		stop, err := agenttest.Run(c)
		must(err)
		t.Cleanup(func() { must(stop()) })
		bootstrap = append(bootstrap, fmt.Sprint("127.0.0.1:", port))
	}
	writer, err := client.Dial(hub.API.Socket)
	must(err)
	t.Cleanup(writer.Close)
	put = func(path string) {
		_, err := writer.KV.Put(t.Context(), connect.NewRequest(&apiv1.PutRequest{Path: path, Value: []byte("VALUE")}))
		must(err)
	}
	put(oddPath)
	put("/secret/web1/a")
	// The page asks a host only every few seconds, so it is quicker to open it once all alarms stand.
	eventually(t, "web1 has all alarms", func() bool {
		hosts, err := writer.Fleet.Hosts(t.Context(), connect.NewRequest(&apiv1.HostsRequest{}))
		must(err)
		all := hosts.Msg.GetHosts()
		return len(all[len(all)-1].GetReport().GetAlarms()) == len(web1.Mirrors)+len(web1.Registrations)
	})
	return "http://" + hub.API.HTTP, "http://" + guest.API.HTTP, put
}

func TestStatusPageOfRealAgentsInBrowser(t *testing.T) {
	tab := browser.New(t)
	hub, guest, put := startFleet(t)
	const (
		probe = "the probe of the registration fails"
		rule  = "the policy does not let the host write the path of the registration"
	)
	for _, view := range []struct {
		name, url   string
		shows       []string
		hides, find string
	}{
		{"plain", hub, []string{"mirrors[0]", "nginx/sites", "mirrors[2]", "web1 (backend)", probe, "web1 (registrations[1])", rule}, "secret|without a name", "backend"},
		{"guest", guest + "/?names", []string{"mirrors[0]", "mirrors[1]", "mirrors[2]", "web1 (registrations[0])", probe, "has no token"}, "secret|nginx|backend|hosts -l", "registrations[1]"},
		{"names", strings.Replace(hub, "//", "//x:"+pageToken+"@", 1) + "/?names", []string{"first " + oddPath + ": the check", "registration backend: its probe fails"}, "has no token", "backend"},
	} {
		t.Run(view.name, func(t *testing.T) {
			if err := chromedp.Do(tab, chromedp.Navigate(view.url)); err != nil {
				t.Fatal(err)
			}
			browser.Await(tab, t, `live.textContent == "live" && document.title.includes("alarm on 1 host")`)
			browser.Await(tab, t, `document.querySelectorAll("details").forEach((row) => row.open = true); true`)
			for _, text := range view.shows {
				browser.Await(tab, t, fmt.Sprintf(`((window.refused?.innerText ?? "") + alarms.innerText).includes(%q)`, text))
			}
			wantTrue(tab, t, fmt.Sprintf(`!/OUTPUT|VALUE|%s/.test(document.querySelector("main").innerHTML)`, view.hides))
			wantTrue(tab, t, `new Set(peers.querySelector(".problem").innerText.split("\n")).size == 5`)
			for _, width := range []int{1280, 390} {
				browser.Picture(tab, t, filepath.Join(browser.PictureFolder(t), fmt.Sprintf("agents-%s-%d.png", view.name, width)), width, "light")
			}
			wantTrue(tab, t, fmt.Sprintf(`filter.value = %q; filter.dispatchEvent(new Event("input"));
				[...alarms.querySelectorAll(".issue:not([hidden]) .kind")].map((e) => e.textContent).join() == "registration-failing"`, view.find))
		})
	}

	// The last view is still open, at the width of a phone.
	for i := range 20 {
		put(fmt.Sprint("/old/", i))
	}
	browser.Await(tab, t, `changes.innerText.includes("/old/19")`)
	wantTrue(tab, t, `window.list = changes.querySelector(".scroll"); window.row = list.querySelectorAll("tr")[5]; window.text = row.cells[3].innerText;
		window.place = () => row.getBoundingClientRect().top - list.getBoundingClientRect().top; list.scrollTop += place() - 5; Math.abs(place() - 5) < 2`)
	put("/new")
	browser.Await(tab, t, `changes.innerText.includes("/new")`)
	wantTrue(tab, t, `row.cells[3].innerText == text && Math.abs(place() - 5) < 2`)
}

// wantTrue checks that an expression is true on the page now.
func wantTrue(tab context.Context, t *testing.T, expression string) {
	t.Helper()
	if is, err := chromedp.Run(tab, chromedp.Evaluate[bool](expression)); err != nil || !is {
		t.Errorf("%s: %t, %v", expression, is, err)
	}
}
