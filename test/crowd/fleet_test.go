package crowd

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

// settings complete the shared file. Their paths are relative, so all hosts have the same bytes.
const settings = `
data_dir: data
api: {socket: agent.sock}
mirrors:
  - {prefix: /plain, dir: plain, debounce: {min: 1ms}, on_change: "true"}
  - prefix: /waved
    dir: waved
    waves: [1, 10%, all]
    hold: 2s
    rollback: true
    on_change: 'cd "$SYNCAGENT_DIR"; ! grep -s ^wrong file >>../loaded'
`

// ownMirror follows the settings in a fleet with a narrow policy.
const ownMirror = `  - {prefix: "/hosts/{self}", dir: own}
`

// smallFleet is how many agents cannot starve the test. With a lower priority, other work on the machine would starve them.
const smallFleet = 10

// fleet is the hosts of one run. Between scenes, all run and no line is cut.
type fleet struct {
	t        *testing.T
	net      network
	hosts    []*process.Host
	writer   *process.Host // the operator's host: the last of the first site, so in a large fleet it is not a bootstrap host
	adminKey string
	narrow   bool
}

func newFleet(t *testing.T, policy string) *fleet {
	dir := process.TempDir(t)
	if *keep != "" {
		var err error
		dir, err = filepath.Abs(filepath.Join(*keep, policy))
		must(t, err)
		must(t, os.MkdirAll(*keep, 0o700))
		must(t, os.Mkdir(dir, 0o700))
	}
	shared := filepath.Join(dir, "fleet")
	f := &fleet{t: t, net: newNetwork(t, *size), adminKey: filepath.Join(shared, "admin.key"), narrow: policy == "narrow"}
	for i := range *size {
		h := process.NewHost(t, filepath.Join(dir, hostName(i)))
		h.Enter = enter(h.Name)
		if *size > smallFleet {
			h.Enter = append(h.Enter, "nice") // the test must get the processor to see when the hosts are done
		}
		h.Env = []string{"SYNCAGENT_NAME=" + h.Name}
		must(t, os.WriteFile(h.Log(), nil, 0o600))
		f.hosts = append(f.hosts, h)
	}
	f.writer = f.hosts[*size/2-1]
	command := []string{"init", "--fleet", shared}
	for _, address := range f.net.bootstrap() {
		command = append(command, "--peer", address)
	}
	f.writer.Must(command...)
	config := read(t, filepath.Join(shared, "syncagent.yaml")) + settings
	if f.narrow {
		config += ownMirror
	}
	for _, h := range f.hosts {
		must(t, os.WriteFile(h.Config(), []byte(config), 0o600))
	}
	return f
}

// start starts agents at an interval, without waiting for the ones before. It returns when all are ready.
func (f *fleet) start(hosts []*process.Host, interval time.Duration) {
	var starting errgroup.Group
	for _, h := range hosts {
		starting.Go(h.TryStart)
		time.Sleep(interval)
	}
	must(f.t, starting.Wait())
}

// running returns the hosts that the test has started and not killed.
func (f *fleet) running() []*process.Host {
	return slices.DeleteFunc(slices.Clone(f.hosts), func(h *process.Host) bool { return h.Agent == nil })
}

// await waits until a condition has held once on each host. It asks one host at a time, to leave the processor to the agents.
func (f *fleet) await(hosts []*process.Host, condition func(*process.Host) error) {
	f.t.Helper()
	deadline := time.Now().Add(process.Patience)
	for _, h := range hosts {
		err := process.Await(time.Until(deadline), 10*time.Millisecond, func() error { return condition(h) })
		if err != nil {
			late := slices.DeleteFunc(slices.Clone(hosts), func(h *process.Host) bool { return condition(h) == nil })
			f.t.Fatalf("%d of %d hosts are not done after %s; %s: %v", len(late), len(hosts), process.Patience, h.Name, err)
		}
	}
}

// newValue returns 2 KB that no host has seen.
func newValue() string {
	random := make([]byte, 1000)
	rand.Read(random)
	return hex.EncodeToString(random)
}

// hasFile is the condition that a host has a value in the file of a mirror.
func hasFile(mirror, value string) func(*process.Host) error {
	return func(h *process.Host) error { return process.FileIs(filepath.Join(h.Dir, mirror, "file"), value) }
}

// deliver puts a new value, and waits until it is in the mirror of each running host.
func (f *fleet) deliver(mirror string) {
	f.t.Helper()
	value := newValue()
	f.writer.Must("put", "/"+mirror+"/file", value)
	f.await(f.running(), hasFile(mirror, value))
}

// fullNames returns the names that the hosts have in the policy, for which {self} stands.
func (f *fleet) fullNames() map[*process.Host]string {
	names := map[*process.Host]string{}
	f.await(f.hosts, func(h *process.Host) error {
		if names[h] == "" {
			for listed, row := range f.askHosts() {
				names[listed] = row.GetName()
			}
		}
		if names[h] == "" {
			return fmt.Errorf("%s does not list it", f.writer.Name)
		}
		return nil
	})
	return names
}

// askHosts returns the rows of `syncagent hosts` on the writer.
func (f *fleet) askHosts() map[*process.Host]*apiv1.Host {
	ctx, cancel := context.WithTimeout(f.t.Context(), process.Patience)
	defer cancel()
	answer, err := f.writer.Client.Fleet.Hosts(ctx, connect.NewRequest(&apiv1.HostsRequest{}))
	must(f.t, err)
	rows := map[*process.Host]*apiv1.Host{}
	for _, row := range answer.Msg.GetHosts() {
		name, _, _ := strings.Cut(row.GetName(), "-")
		i := slices.IndexFunc(f.hosts, func(h *process.Host) bool { return h.Name == name })
		if i < 0 {
			f.t.Fatalf("hosts lists the stranger %q", row.GetName())
		}
		rows[f.hosts[i]] = row
	}
	return rows
}
