package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"syncagent/internal/test/testkit"
	"syncagent/test/process"
)

// pod is what these tests read of the pods of a DaemonSet or StatefulSet.
type pod struct {
	SecurityContext struct {
		RunAsUser          int
		SupplementalGroups []int
	}
	InitContainers, Containers []podContainer
	Volumes                    []struct {
		Name     string
		HostPath struct{ Path string }
	}
}

type podContainer struct {
	Args  []string
	Env   []struct{ Name, Value string }
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	SecurityContext                             struct{ Capabilities struct{ Add []string } }
	StartupProbe, ReadinessProbe, LivenessProbe podProbe
}

type podProbe struct {
	HTTPGet struct {
		Path string
		Port any
	}
}

// readPod returns the pod of the last document in a file of configs/k8s.
func readPod(t *testing.T, file string) pod {
	t.Helper()
	documents := strings.Split(read(t, "../../configs/k8s/"+file), "\n---\n")
	text, err := yaml.YAMLToJSON([]byte(documents[len(documents)-1]))
	if err != nil {
		t.Fatal(err)
	}
	var set struct {
		Spec struct{ Template struct{ Spec pod } }
	}
	if err := json.Unmarshal(text, &set); err != nil { // it does not care for upper and lower case
		t.Fatal(err)
	}
	return set.Spec.Template.Spec
}

// expand replaces $(NAME) as Kubernetes does. Variables without a value get the name of the node or pod.
func (c podContainer) expand(name string) (args, env []string) {
	var values []string
	for _, v := range c.Env {
		value := v.Value
		if v.Name == "POD" || v.Name == "NODE" {
			value = name
		}
		value = strings.NewReplacer(values...).Replace(value)
		values = append(values, "$("+v.Name+")", value)
		env = append(env, v.Name+"="+value)
	}
	for _, a := range c.Args {
		args = append(args, strings.NewReplacer(values...).Replace(a))
	}
	return args, env
}

func (c podContainer) port(p any) string {
	for _, known := range c.Ports {
		if p == known.Name {
			p = known.ContainerPort
		}
	}
	return fmt.Sprint(p)
}

// node is a folder with the volumes of pods.
type node struct {
	t         *testing.T
	name, dir string
}

func newNode(t *testing.T, name string) node { return node{t, name, process.TempDir(t)} }

// volume returns the folder of a volume. Pods share it if they have the same hostPath.
func (n node) volume(p pod, name string) string {
	n.t.Helper()
	dir, owner := filepath.Join(n.dir, name), p.SecurityContext.RunAsUser // for a claim, that stands for fsGroup
	for _, v := range p.Volumes {
		if v.Name == name && v.HostPath.Path != "" {
			dir, owner = filepath.Join(n.dir, v.HostPath.Path), 0
		}
	}
	if _, err := os.Stat(dir); err != nil {
		must(n.t, os.MkdirAll(dir, 0o755))
		must(n.t, os.Chown(dir, owner, owner))
	}
	return dir
}

// container returns a container of a pod, and the arguments with which Kubernetes runs it.
func (n node) container(p pod, of podContainer) (c container, args []string) {
	n.t.Helper()
	args, env := of.expand(n.name)
	s := setting{user: p.SecurityContext.RunAsUser, groups: p.SecurityContext.SupplementalGroups, env: env,
		dropsAll: true, keeps: of.SecurityContext.Capabilities.Add}
	for _, m := range of.VolumeMounts {
		s.mounts = append(s.mounts, mount{n.volume(p, m.Name), m.MountPath, m.ReadOnly})
	}
	c = newContainer(n.t, s.user)
	c.with(s)
	return c, args
}

// join puts a text into the secret, and runs the init container. It returns the identity line, and what else was printed.
func (n node) join(p pod, secret string) (line, said string) {
	n.t.Helper()
	must(n.t, os.WriteFile(filepath.Join(n.volume(p, "token"), "token"), []byte(secret), 0o644))
	c, args := n.container(p, p.InitContainers[0])
	line, said, code := c.Run(args...)
	if code != 0 {
		n.t.Fatalf("the init container ends with %d: %s", code, said)
	}
	return line, said
}

// startAgent runs the first container.
func (n node) startAgent(p pod) container {
	n.t.Helper()
	c, args := n.container(p, p.Containers[0])
	c.start(args)
	return c
}

// start runs an agent with these arguments, and waits until it serves.
func (c container) start(args []string) {
	c.T.Helper()
	var err error
	c.Agent, err = process.Start(c.Command(append(args, "--ready-fd", "3")...), c.Log(), process.Patience)
	if err != nil {
		c.T.Fatal(err)
	}
}

// probe asks the agent what Kubernetes asks, and returns the status.
func (c container) probe(of podContainer, p podProbe) string {
	return c.get("127.0.0.1:" + of.port(p.HTTPGet.Port) + p.HTTPGet.Path)
}

// TestPodWaitsForAdmission holds that a pod with a plain token joins and lives, and is not ready.
func TestPodWaitsForAdmission(t *testing.T) {
	needs(t, "nsenter", "curl", "setpriv")
	for _, file := range []string{"daemonset.yaml", "statefulset.yaml"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			first := process.NewHosts(t, "first")[0]
			first.Must("init", "--dir", first.Dir, "--name", "first")
			token := read(t, filepath.Join(first.Dir, "network.token"))
			p, n := readPod(t, file), newNode(t, "web-0.example")
			line, _ := n.join(p, token)
			if _, said := n.join(p, token); !strings.Contains(line, "identity web-0.example ") || !strings.Contains(said, "nothing changed") {
				t.Errorf("the first time it says\n%s\nand when the pod is made again\n%s", line, said)
			}
			c, agent := n.startAgent(p), p.Containers[0]
			got := []string{c.probe(agent, agent.StartupProbe), c.probe(agent, agent.LivenessProbe), c.probe(agent, agent.ReadinessProbe)}
			if !slices.Equal(got, []string{"200", "200", "503"}) {
				t.Errorf("startup, liveness and readiness: %s", got)
			}
			c.Stop()
		})
	}
}

// TestFirstNodeOfAFleet holds that a node with the file of a fleet is ready on its own, but only if the Service leads to no other.
func TestFirstNodeOfAFleet(t *testing.T) {
	needs(t, "nsenter", "curl", "setpriv")
	testkit.Slow(t)
	t.Parallel()
	laptop := process.NewHosts(t, "laptop")[0]
	laptop.Must("init", "--fleet", filepath.Join(laptop.Dir, "fleet"), "--peer", "syncagent-nodes")
	p, n := readPod(t, "daemonset.yaml"), newNode(t, strings.Repeat("long-name.", 20)+"example")
	n.join(p, read(t, filepath.Join(laptop.Dir, "fleet/syncagent.yaml")))

	c, args := n.container(p, p.Containers[0])
	must(t, os.Mkdir(filepath.Join(c.root, "etc"), 0o755))
	hosts := filepath.Join(c.root, "etc/hosts")
	must(t, os.WriteFile(hosts, []byte("127.0.0.1 syncagent-nodes\n192.0.2.1 syncagent-nodes\n"), 0o644)) // its network has only loopback
	c.start(args)
	ready := func() error {
		if got := c.probe(p.Containers[0], p.Containers[0].ReadinessProbe); got != "200" {
			return fmt.Errorf("readiness: %s", got)
		}
		return nil
	}
	process.Eventually(t, func() error {
		if _, said, code := c.Run("put", "/certs/tls.crt", "alone", "--mode", "default"); code != 0 {
			return errors.New(said)
		}
		return nil
	})
	if ready() == nil {
		t.Error("it is ready although it cannot reach the other node")
	}
	must(t, os.WriteFile(hosts, []byte("127.0.0.1 syncagent-nodes\n"), 0o644))
	process.Eventually(t, ready)
}

// startMember makes a network of one node, and returns the container of its agent.
func (n node) startMember(p pod) container {
	n.t.Helper()
	setup, _ := n.container(p, p.InitContainers[0])
	setup.Must("init", "--dir", "/data", "--name", n.name)
	return n.startAgent(p)
}

// TestExampleReadsAPrivateKey follows a value with mode 0600 through the mirror of the DaemonSet to the user of the example pod.
func TestExampleReadsAPrivateKey(t *testing.T) {
	needs(t, "nsenter", "curl", "setpriv")
	t.Parallel()
	agents, example, n := readPod(t, "daemonset.yaml"), readPod(t, "example.yaml"), newNode(t, "node1")
	agent := n.startMember(agents)
	if got := agent.probe(agents.Containers[0], agents.Containers[0].ReadinessProbe); got != "200" {
		t.Errorf("readiness of a member: %s", got)
	}
	mirror, args := n.container(agents, agents.Containers[1])
	readAs := func(user int) (string, error) {
		cat := exec.Command("setpriv", fmt.Sprint("--reuid=", user), fmt.Sprint("--regid=", user), "--clear-groups", "cat", "tls.key")
		cat.Dir = n.volume(example, "certs")
		out, err := cat.CombinedOutput()
		return string(out), err
	}
	for _, key := range []string{"first", "second"} { // the second run meets files that are not root's
		agent.Must("put", "/certs/tls.key", key, "--mode", "0600")
		mirror.Must(append(args, "--once")...)
		if got, err := readAs(example.SecurityContext.RunAsUser); got != key {
			t.Errorf("the example reads %q, want %q: %v", got, key, err)
		}
	}
	if got, err := readAs(1000); err == nil {
		t.Errorf("another user reads %q", got)
	}
}

// TestSocketComesWithoutKeys runs a pod that is not root, and mounts only the directory of the socket.
func TestSocketComesWithoutKeys(t *testing.T) {
	needs(t, "setpriv")
	t.Parallel()
	agents, n := readPod(t, "daemonset.yaml"), newNode(t, "node1")
	n.startMember(agents).Must("put", "/app/flag", "on")
	dir := filepath.Join(n.dir, "run/syncagent")
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 || files[0].Type() != fs.ModeSocket {
		t.Errorf("%s has %v: %v", dir, files, err)
	}
	c := newContainer(t, 1000)
	s := setting{user: 1000, env: []string{"SYNCAGENT_SOCKET=/run/syncagent/agent.sock"}, mounts: []mount{{dir, "/run/syncagent", true}}}
	c.with(s)
	if got, _, code := c.Run("get", "/app/flag"); code == 0 {
		t.Errorf("a pod without the group reads %q", got)
	}
	s.groups = []int{7424}
	c.with(s)
	if got := c.Must("get", "/app/flag"); got != "on" {
		t.Errorf("a pod with the group reads %q", got)
	}
}

// TestTriggersInAConfigMap holds that a directory with mode 0777 may have triggers, but only as a read-only volume.
func TestTriggersInAConfigMap(t *testing.T) {
	t.Parallel()
	c, configMap := newContainer(t, 65532), t.TempDir()
	const trigger = `{"path": "/app", "command": ["/syncagent", "put", "/reloaded", "yes"]}`
	must(t, os.Mkdir(filepath.Join(configMap, "..2030_01_01"), 0o755))
	must(t, os.WriteFile(filepath.Join(configMap, "..2030_01_01/reload.json"), []byte(trigger), 0o644))
	must(t, os.Symlink("..2030_01_01", filepath.Join(configMap, "..data")))
	must(t, os.Symlink("..data/reload.json", filepath.Join(configMap, "reload.json")))
	must(t, os.Chmod(configMap, 0o777))
	c.Must("init", "--dir", "/data", "--name", "web1")
	c.Start()
	c.Must("put", "/app/flag", "on")
	mirror := []string{"mirror", "/app", "/data/files", "--once", "--state-dir", "/data/state", "--triggers-dir", "/triggers"}

	c.with(setting{user: 65532, mounts: []mount{{c.Dir, "/data", false}, {configMap, "/triggers", false}}})
	if _, said, code := c.Run(mirror...); code == 0 || !strings.Contains(said, "writable by others") {
		t.Errorf("from a volume that others can write: exit code %d\n%s", code, said)
	}
	c.with(setting{user: 65532, mounts: []mount{{c.Dir, "/data", false}, {configMap, "/triggers", true}}})
	c.Must(mirror...)
	c.Must("get", "/reloaded")
}
