package agent_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent"
	"syncagent/agent/agenttest"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/mirrors"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

func TestHostWithoutRoomKeepsTheOldDeploy(t *testing.T) {
	t.Parallel()
	n, out := agenttest.Genesis(), t.TempDir()
	read := func(file string) string { b, _ := os.ReadFile(filepath.Join(out, file)); return string(b) }
	dial := func(a *testAgent) *client.Client {
		c, err := client.Dial(a.config.API.Socket)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	ci, web := newTestAgent(t, n), newTestAgent(t, n)
	ci.start()
	ci.apply(n.Policy(1, map[string]record.PublicKey{"ci": ci.key, "web": web.key}))
	var disk syscall.Statfs_t
	if err := syscall.Statfs(out, &disk); err != nil {
		t.Fatal(err)
	}
	web.config.Store.MinFree = agent.Size(disk.Bavail * uint64(disk.Bsize) / 5 * 7) // small writes may use half of it
	web.config.Bootstrap = ci.addresses()
	for _, name := range []string{"site", "certs"} {
		web.config.Mirrors = append(web.config.Mirrors, agent.MirrorConfig{Name: name, Prefix: "/" + name, Dir: filepath.Join(out, name), Mode: "pull"})
	}
	web.start()
	ci.mustPut("/site/page", "1")
	eventually(t, "the first page", func() bool { return read("site/page") == "1" })

	script := []*apiv1.Op{{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: "/site/app.js"}}}}
	if _, err := dial(ci).Write(t.Context(), script, bytes.NewReader(make([]byte, record.MaxInlineValue+1))); err != nil {
		t.Fatal(err)
	}
	ci.mustPut("/site/page", "2")
	ci.mustPut("/certs/web", "renewed")
	eventually(t, "one mirror is held", func() bool { return web.hasAlarm("mirror-held") && read("certs/web") == "renewed" })
	if page := read("site/page"); page != "1" {
		t.Errorf("page %s is there without its script", page)
	}

	service := mirrors.Source{Client: dial(web)}
	err := service.Watch(t.Context(), "/site", "", func(c mirror.Change) error { return fmt.Errorf("incoming: %v", c.Incoming) })
	if fmt.Sprint(err) != "incoming: true" {
		t.Errorf("the first change of a service: %v", err)
	}
	if values, err := service.Incoming(t.Context(), "/site"); err != nil || len(values) != 1 || !values[0].NoRoom {
		t.Errorf("a service gets %+v, %v", values, err)
	}

	if _, err := web.client.Agent.ConfirmMirror(t.Context(), connect.NewRequest(&apiv1.ConfirmMirrorRequest{Name: "site"})); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the confirmed page", func() bool { return read("site/page") == "2" && !web.hasAlarm("mirror-held") })
}
