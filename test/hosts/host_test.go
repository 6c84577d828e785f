package hosts

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// patience is how long tests wait for a condition, on a machine that has much else to do.
const patience = 90 * time.Second

// commandTimeout is how long commands that name no --timeout wait for other hosts. It replaces all defaults, so it must not be shorter
// than the longest one, that of `services apply`.
const commandTimeout = 5 * time.Minute

// betweenLooks is the pause between two looks at a condition. Each look starts several programs.
const betweenLooks = 500 * time.Millisecond

// lan is everything outside the hosts: their network, a place for their files, and what else this process sees.
var lan = sync.OnceValue(func() error {
	return inLab(`mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=755 tmpfs /mnt
ip link set lo up
ip link add br0 type bridge
ip link set br0 up`)
})

// inLab runs a script outside the hosts, as they see their network and this machine their files.
func inLab(text string, args ...string) error {
	out, err := exec.Command("sh", append([]string{"-ec", text, "sh"}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// host is a Debian system with its own systemd.
type host struct {
	t      *testing.T
	name   string
	dir    string // its files are in root, and its console's output is beside them
	nspawn *exec.Cmd
	init   string   // the ID of its first process
	flags  []string // of systemd-nspawn, beyond those that all hosts have
	login  string   // commands that run before each script, as those of a profile do
}

// bridged is the flag that connects a host to the others.
const bridged = "--network-bridge=br0"

// start boots hosts with the package installed: web1, web2 and so on, which know each other by name. They end with the test.
func start(t *testing.T, count int) map[string]*host {
	t.Helper()
	return startWith(t, count, bridged)
}

// startWith is start with other flags for systemd-nspawn. One of them must name the network.
func startWith(t *testing.T, count int, flags ...string) map[string]*host {
	t.Helper()
	if base == "" {
		t.Skip("no host was started: see the first line")
	}
	if err := lan(); err != nil {
		t.Fatal(err)
	}
	hosts, faults := map[string]*host{}, make(chan error)
	for i := 1; i <= count; i++ {
		name := fmt.Sprint("web", i)
		h := &host{t: t, name: name, dir: "/mnt/" + name, flags: flags}
		hosts[name] = h
		go func() { faults <- h.install() }()
	}
	t.Cleanup(func() {
		for _, h := range hosts {
			h.stop()
			if err := inLab(`umount "$1/root"; rm -rf "$1"`, h.dir); err != nil {
				t.Error(err)
			}
		}
	})
	for range count {
		if err := <-faults; err != nil {
			t.Error(err)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	return hosts
}

// install makes the files of a host, and boots it.
func (h *host) install() error {
	err := inLab(`mkdir -p "$1/upper/etc/systemd/network" "$1/upper/var" "$1/work" "$1/root"
cd "$1/upper/etc"
touch .updated ../var/.updated # or systemd rebuilds its caches at the boot
echo "$2" >hostname
{ echo 127.0.0.1 localhost; for i in 1 2 3 4 5 6 7 8 9; do echo "10.77.0.$i web$i"; done; } >hosts
echo nameserver 10.77.0.53 >resolv.conf # which does not answer
printf '[Match]\nName=host0\n[Network]\nAddress=10.77.0.%s/24\n' "${2#web}" >systemd/network/10-host0.network
mount -t overlay overlay -o "lowerdir=$3,upperdir=$1/upper,workdir=$1/work" "$1/root"`, h.dir, h.name, base)
	if err != nil {
		return err
	}
	return h.boot()
}

// boot starts the host, which must be down, and returns when all its services have started.
func (h *host) boot() error {
	console, err := os.OpenFile(h.dir+"/console", os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer console.Close() //nolint:errcheck // the host has its own
	// Its systemd rules over a control group, which must not be that of another host.
	h.nspawn = exec.Command("sh", "-ec", `for dir in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
	[ -e "$dir/cgroup.procs" ] || continue
	mkdir -p "$dir/$HOSTS_GROUP/$1"
	echo 0 >"$dir/$HOSTS_GROUP/$1/cgroup.procs"
done
name=$1
shift
exec systemd-nspawn --quiet --register=no --keep-unit --machine="$name" --boot --resolv-conf=off "$@"`,
		"sh", h.name, "--directory="+h.dir+"/root")
	h.nspawn.Args = append(h.nspawn.Args, h.flags...)
	h.nspawn.Stdout, h.nspawn.Stderr = console, console
	if err := h.nspawn.Start(); err != nil {
		return err
	}
	for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); time.Sleep(betweenLooks) {
		child, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", h.nspawn.Process.Pid))
		h.init = strings.TrimSpace(string(child))
		if h.init == "" {
			continue
		}
		if state, _ := h.run("systemctl is-system-running"); state == "running\n" || state == "degraded\n" {
			return nil
		}
	}
	text, _ := os.ReadFile(console.Name())
	return fmt.Errorf("%s does not start:\n%s", h.name, text)
}

// stop ends the host as a power cut does.
func (h *host) stop() {
	if h.nspawn != nil && h.nspawn.Process != nil {
		if h.init == "" || inLab(`kill -KILL "$1"`, h.init) != nil { // all its processes die with the first one, and nspawn ends
			_ = h.nspawn.Process.Kill()
		}
		_ = h.nspawn.Wait()
		_ = inLab(`ip link del "vb-$1"`, h.name) // it would go a moment later
	}
}

// bootAsImage seals the host as a golden image, and boots it. Without a machine ID, systemd takes that for a first boot, and applies its presets.
func (h *host) bootAsImage() {
	h.t.Helper()
	h.must("systemctl mask --quiet systemd-firstboot; rm -f /var/lib/dbus/machine-id /etc/machine-id; echo uninitialized >/etc/machine-id")
	h.stop()
	if err := h.boot(); err != nil {
		h.t.Fatal(err)
	}
}

// domain ends the name of a hardened host.
const domain = ".corp.test"

// harden gives the host a full domain name, and root the umask that hardening benchmarks prescribe. Short names still resolve.
func (h *host) harden() {
	h.t.Helper()
	h.must("echo " + h.name + domain + ` >/etc/hostname; hostname -F /etc/hostname; sed -i 's/web[0-9]$/&` + domain + ` &/' /etc/hosts`)
	h.login = "umask 027\n"
}

// run runs a script as root on the host, and returns what it prints.
func (h *host) run(script string) (string, error) {
	cmd := exec.Command("nsenter", "--target="+h.init, "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup", "--root", "--wd",
		"env", "--ignore-environment", "--chdir=/root", "HOME=/root", "LANG=C.UTF-8", "SYNCAGENT_TIMEOUT="+commandTimeout.String(), "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"bash", "-ec", h.login+script)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.WaitDelay = patience // what runs in the background must not keep the output open
	err := cmd.Run()
	return out.String(), err
}

// must runs a script that has to succeed.
func (h *host) must(script string) string {
	h.t.Helper()
	out, err := h.run(script)
	if err != nil {
		h.t.Fatalf("%s: %v\n%s\n%s", h.name, err, script, out)
	}
	return out
}

// soon waits until a script succeeds, and returns what it prints.
func (h *host) soon(script string) string {
	h.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(betweenLooks) {
		out, err := h.run(script)
		if err == nil {
			return out
		}
		if time.Now().After(end) {
			log, _ := h.run("syncagent status || true; journalctl --no-pager -o cat -n 30 -u 'syncagent*'")
			h.t.Fatalf("%s: not true within %s: %s\n%s\n%s", h.name, patience, script, out, log)
		}
	}
}
