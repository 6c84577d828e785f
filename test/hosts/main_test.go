// Package hosts types the examples of the documents on real Debian hosts, each with its own systemd, nginx, haproxy and cron, and
// with the package installed. `make hosts` runs it.
//
// The hosts are containers of systemd-nspawn. They share a network that leads nowhere else, and everything that they write is
// in memory. Each test runs in a process with namespaces of its own, so tests do not see each other, and nothing is left when one ends.
package hosts

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"
)

var (
	deb    = flag.String("deb", "", "the package to install; without it no host is started")
	suite  = flag.String("suite", "", "the hosts' release of Debian, such as bullseye; the default is this machine's")
	source = flag.String("mirror", "", "the address of Debian's packages; the default is the one that apt uses here")
	older  = flag.Bool("older-systemd", false, "make the units refuse the system call fchmodat2, as a systemd does that does not know it")
	atOnce = flag.Int("at-once", 3, "how many tests run side by side; their hosts wait most of the time")

	engines = flag.Bool("engines", false, "also type the recipes for Docker and podman")
	kube    = flag.String("kube", "", "with -engines: the absolute path of a script that runs a Kubernetes cluster, as test/README.md describes")
)

// packages are on each host, besides the smallest Debian. debootstrap does not find what others provide under another name, so some
// are here that certbot needs.
const packages = "systemd,systemd-sysv,dbus,iproute2,procps,nginx-light,haproxy,cron,openssl,curl,ca-certificates,less," +
	"certbot,python3-acme,python3-cffi-backend,dehydrated,lego,pebble"

// applicationPackages are only on the hosts of applicationsTest, as they make every boot slower.
const (
	applicationPackages = "openssh-server sudo postgresql postfix bind9 bind9-dnsutils prometheus mariadb-server mariadb-plugin-provider-lz4"
	applicationsTest    = "TestApplications"
)

// ansiblePackages make each host a control node and a managed one.
const ansiblePackages = "ansible-core python3-apt openssh-server sudo"

// extraPackages are those that a test needs beside the system, unless it runs with -short.
var extraPackages = map[string]string{
	applicationsTest: applicationPackages, "TestMariaDB": applicationPackages, "TestWiki": "php-cgi dokuwiki", "TestRestartLock": "etcd-server etcd-client",
	"TestAnsible": ansiblePackages, "TestAnsibleRole": ansiblePackages, "TestCloudInit": "cloud-init", "TestRegistrations": "postgresql",
}

// debian12Packages are left out on other releases: docs/etc.md has the paths of PostgreSQL 15, Debian 11 has no such plugin, and docs/restart-lock.md
// needs the openssl of Debian 12.
var debian12Packages = []string{"postgresql", "mariadb-server", "mariadb-plugin-provider-lz4", "etcd-server", "etcd-client"}

// isDebian12 reports whether the hosts run the release for which the documents give paths and units.
func isDebian12() bool {
	_, release, _ := mirror() // without a release, no host starts
	return release == "bookworm"
}

// packagesOf returns the extraPackages of a test that suit the hosts' release.
func packagesOf(test string) string {
	if *engines && strings.HasPrefix(test, "TestContainers") {
		return enginePackages
	}
	names := strings.Fields(extraPackages[test])
	if _, release, _ := mirror(); release == "bullseye" { // it has no such package
		names = slices.DeleteFunc(names, func(name string) bool { return name == "ansible-core" })
	}
	if !isDebian12() {
		names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(debian12Packages, name) })
	}
	return strings.Join(names, " ")
}

// base has the layers of the system that all hosts begin with, as an overlay mount names them. It is empty if none can be started.
var base = os.Getenv("HOSTS_BASE")

func TestMain(m *testing.M) {
	flag.Parse()
	if base != "" { // runApart has started this process, and has found nothing missing
		os.Exit(m.Run())
	}
	if reason := missing(); reason != "" {
		fmt.Println("no host was started, and no example typed:", reason)
		if *suite != "" { // success would say that the product works on that release
			os.Exit(1)
		}
	} else {
		if err := runApart(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// missing says why there can be no hosts here.
func missing() string {
	if *deb == "" {
		return "no package was given (make hosts)"
	}
	if os.Geteuid() != 0 {
		return "it needs root"
	}
	for _, tool := range []string{"debootstrap", "systemd-nspawn", "ip", "nsenter", "unshare"} {
		if _, err := exec.LookPath(tool); err != nil {
			return tool + " is not installed"
		}
	}
	if _, _, err := mirror(); err != nil {
		return err.Error()
	}
	return ""
}

// mirror returns where the hosts get Debian from, and which release. What the flags leave open is as on this machine.
func mirror() (address, release string, err error) {
	if *source != "" && *suite != "" {
		return *source, *suite, nil
	}
	out, _ := exec.Command("apt-get", "indextargets", "--format", "$(REPO_URI) $(CODENAME)", "Created-By: Packages", "Origin: Debian", "Component: main").Output()
	for line := range strings.Lines(string(out)) {
		address, release, _ = strings.Cut(strings.TrimSpace(line), " ")
		if release != "" && !strings.Contains(release, "-") { // bookworm, not bookworm-updates
			return cmp.Or(*source, address), cmp.Or(*suite, release), nil
		}
	}
	return "", "", errors.New("apt has no source of Debian's packages: set SUITE and MIRROR")
}

// debian returns the directory with a fresh system. The first call takes a minute; later ones find it below /var/tmp.
func debian() (dir string, err error) {
	address, release, err := mirror()
	if err != nil {
		return "", err
	}
	// Its name follows from what is in it: hosts of another version of these tests may run on theirs.
	dir = fmt.Sprintf("/var/tmp/syncagent-hosts/%s-%08x", release, crc32.ChecksumIEEE([]byte(packages)))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	fmt.Println("building the Debian system that all hosts begin with")
	// In memory, as dpkg waits for the disk after every package.
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", `mount -t tmpfs -o mode=755 tmpfs /mnt
debootstrap --variant=minbase --include="$1" "$2" /mnt/new "$3" >/mnt/log 2>&1 || { tail -n 20 /mnt/log; exit 1; }
rm -rf /mnt/new/var/cache/apt/archives/*.deb /mnt/new/usr/sbin/policy-rc.d # with it, new packages would not start their services
systemctl --quiet --root=/mnt/new enable systemd-networkd
mkdir -p "$(dirname "$4")"
new=$(mktemp -d "$4.XXXXXX")
cp -a /mnt/new/. "$new"
chmod 755 "$new"
mv -T "$new" "$4" || rm -r "$new" # another run was faster`, "sh", packages, release, address, dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("build a Debian system: %w", err)
	}
	return dir, nil
}

// withApplications returns the layers of a system that has more packages. The new one is kept beside the system.
func withApplications(system, more string) (layers string, err error) {
	dir := fmt.Sprintf("%s-%08x", system, crc32.ChecksumIEEE([]byte(more)))
	layers = dir + ":" + system
	if _, err := os.Stat(dir); err == nil {
		return layers, nil
	}
	fmt.Println("installing", more)
	cmd := exec.Command("unshare", "--mount", "--pid", "--fork", "sh", "-ec", `mount -t tmpfs -o mode=755 tmpfs /mnt
mkdir -m 755 /mnt/upper /mnt/work /mnt/root
mount -t overlay overlay -o "lowerdir=$2,upperdir=/mnt/upper,workdir=/mnt/work" /mnt/root
mount -t proc proc /mnt/root/proc
for file in /etc/resolv.conf /etc/hosts; do touch "/mnt/root$file"; mount --bind -o ro "$file" "/mnt/root$file"; done
env --ignore-environment PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive chroot /mnt/root sh -ec '
	printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d # nothing may start on this machine
	chmod +x /usr/sbin/policy-rc.d
	echo postfix postfix/main_mailer_type select Local only | debconf-set-selections
	apt-get update
	apt-get install -y --no-install-recommends $1
	apt-get clean
	rm /usr/sbin/policy-rc.d' sh "$1" >/mnt/log 2>&1 || { tail -n 20 /mnt/log; exit 1; }
new=$(mktemp -d "$3.XXXXXX")
cp -a /mnt/upper/. "$new"
mv -T "$new" "$3" || rm -r "$new" # another run was faster`, "sh", more, system, dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install the applications: %w: %s", err, out)
	}
	return layers, nil
}

// runApart runs each test that -run selects in a process of its own.
func runApart() error {
	system, err := debian()
	if err != nil {
		return err
	}
	list := exec.Command("/proc/self/exe", "-test.list", cmp.Or(flag.Lookup("test.run").Value.String(), "."), "-deb", *deb)
	list.Env = append(os.Environ(), "HOSTS_BASE="+system)
	names, err := list.Output()
	if err != nil {
		return fmt.Errorf("list the tests: %w", err)
	}
	scratch, err := os.MkdirTemp("/var/tmp", "syncagent-deb")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	plain, err := uncompressed(*deb, scratch)
	if err != nil {
		return err
	}
	usual := sync.OnceValues(func() (string, error) { return installed(plain, system, filepath.Join(scratch, "usual")) })
	layersOf := func(test string) (string, error) {
		if packagesOf(test) == "" || testing.Short() {
			return usual()
		}
		larger, err := withApplications(system, packagesOf(test))
		if err != nil {
			return "", err
		}
		return installed(plain, larger, filepath.Join(scratch, test))
	}
	var tests errgroup.Group
	tests.SetLimit(*atOnce)
	for name := range strings.FieldsSeq(string(names)) {
		tests.Go(func() error {
			layers, err := layersOf(name)
			if err != nil {
				return err
			}
			return inNamespaces(name, layers)
		})
	}
	return tests.Wait()
}

// uncompressed returns the same package without compression, which would cost each host seconds of processor time.
func uncompressed(pkg, scratch string) (string, error) {
	cmd := exec.Command("sh", "-ec", `dpkg-deb -R "$1" "$2/files"; dpkg-deb -Znone -b "$2/files" "$2/syncagent.deb"`, "sh", pkg, scratch)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("unpack %s: %w: %s", pkg, err, out)
	}
	return filepath.Join(scratch, "syncagent.deb"), nil
}

// installed makes a layer over the system in which the package is installed, as in the image of a machine, and returns all layers.
// The tests of the installation purge it, and install /root/syncagent.deb on the running host.
//
// The layer also masks what no host uses and each would pay for: logins, the timers of apt, and the generators for disks, terminals
// and init scripts, which run at every daemon-reload. cloud-init is turned off, and knows no data source but a local seed:
// it must never look for the metadata service of a cloud.
func installed(pkg, system, layer string) (string, error) {
	cmd := exec.Command("unshare", "--mount", "--pid", "--fork", "sh", "-ec", `mount -t tmpfs -o mode=755 tmpfs /mnt
mkdir -m 755 /mnt/upper /mnt/work /mnt/root
mount -t overlay overlay -o "lowerdir=$2,upperdir=/mnt/upper,workdir=/mnt/work" /mnt/root
mount -t proc proc /mnt/root/proc # the systemd-sysusers of Debian 11 needs it
cp "$1" /mnt/root/root/syncagent.deb
env --ignore-environment PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot /mnt/root sh -ec '
	dpkg -i /root/syncagent.deb
	systemctl mask systemd-logind.service getty.target e2scrub_reap.service apt-daily.timer apt-daily-upgrade.timer
	mkdir /etc/systemd/system-generators
	for generator in /lib/systemd/system-generators/systemd-*; do
		ln -s /dev/null "/etc/systemd/system-generators/${generator##*/}"
	done'
if [ -d /mnt/root/etc/cloud ]; then
	touch /mnt/root/etc/cloud/cloud-init.disabled
	printf '%s\n' 'datasource_list: [NoCloud]' 'network: {config: disabled}' >/mnt/root/etc/cloud/cloud.cfg.d/90_dpkg.cfg
fi
if [ "$4" = true ]; then
	for unit in syncagent syncagent-mirror@ syncagent-render@ syncagent-services; do
		mkdir -p "/mnt/root/lib/systemd/system/$unit.service.d"
		printf '[Service]\nSystemCallFilter=~fchmodat2\n' >"/mnt/root/lib/systemd/system/$unit.service.d/older.conf"
	done
fi
cp -a /mnt/upper "$3"`, "sh", pkg, system, layer, strconv.FormatBool(*older))
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install %s: %w: %s", pkg, err, out)
	}
	return layer + ":" + system, nil
}

// inNamespaces runs one test where it has its own processes, mounts and network. They end with it.
func inNamespaces(test, layers string) error {
	group := fmt.Sprintf("syncagent-hosts-%d-%s", os.Getpid(), test)
	defer removeGroups(group)
	runtime.LockOSThread() // the death of this thread would count as that of the process
	cmd := exec.Command("/proc/self/exe", slices.Concat(os.Args[1:], []string{"-test.run", "^" + test + "$"})...)
	cmd.Env = append(os.Environ(), "HOSTS_BASE="+layers, "HOSTS_GROUP="+group)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	fmt.Print(string(out))
	if err != nil {
		return fmt.Errorf("%s: %w", test, err)
	}
	return nil
}

// removeGroups removes the control groups of a test's hosts, which have no processes any more.
func removeGroups(name string) {
	for _, hierarchy := range []string{"", "systemd", "unified"} {
		group := filepath.Join("/sys/fs/cgroup", hierarchy, name)
		var dirs []string
		_ = filepath.WalkDir(group, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
		for _, dir := range slices.Backward(dirs) {
			_ = os.Remove(dir)
		}
	}
}
