package hosts

import (
	"os/exec"
	"strings"
	"testing"
)

const enginePackages = "docker.io docker-compose podman crun iptables"

// nginxImage stands in for the image of docs/containers.md, since hosts reach no registry. It has the same user and paths, and the host's nginx.
// The script takes the name of the engine from $engine.
const nginxImage = `mkdir image; cd image
mkdir -p etc/nginx/conf.d var/log/nginx var/lib/nginx/{body,proxy,fastcgi,uwsgi,scgi}
mkdir -m 1777 tmp
programs="/usr/sbin/nginx /bin/sh /bin/pidof /bin/touch /bin/curl"
cp -L --parents $programs $(ldd $programs | grep -o '[[:space:]]/[^ ]*' | sort -u) .
printf 'root:x:0:0::/:\nnginx:x:101:101::/nonexistent:\nnobody:x:65534:65534::/:\n' >etc/passwd
printf 'root:x:0:\nnginx:x:101:\nnogroup:x:65534:\n' >etc/group
echo 'pid /tmp/nginx.pid; error_log stderr; events {} http { access_log off; include /etc/nginx/conf.d/*.conf; }' >etc/nginx/nginx.conf
tar -c . | $engine import -c 'USER 101' -c 'ENV PATH=/usr/local/bin:/usr/sbin:/bin' -c 'CMD ["nginx", "-g", "daemon off;"]' \
	- docker.io/nginxinc/nginx-unprivileged`

// podmanSettings avoid what a nested host may lack: cgroup controllers, and the right to raise resource limits, which crun needs.
const podmanSettings = `cat >/etc/containers/containers.conf <<'END'
[containers]
pids_limit = 0
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
runtime = "runc"
END`

func needsEngines(t *testing.T) {
	t.Helper()
	if base == "" || !*engines || testing.Short() {
		t.Skip("it installs Docker and podman: make containers")
	}
	if err := lan(); err != nil {
		t.Fatal(err)
	}
}

// engineHost returns a reader with one member, web1, on which an engine has the image of nginx. The flags are those of startWith.
func engineHost(t *testing.T, engine string, flags ...string) *reader {
	t.Helper()
	t.Setenv("SYSTEMD_NSPAWN_UNIFIED_HIERARCHY", "1") // only with cgroup v2 can a host make control groups for containers
	// The engines' overlay mounts cannot lie on the host's own.
	if err := inLab("mkdir /mnt/docker /mnt/containers"); err != nil {
		t.Fatal(err)
	}
	flags = append(flags, "--bind=/mnt/docker:/var/lib/docker", "--bind=/mnt/containers:/var/lib/containers", "--system-call-filter=@keyring bpf")
	r := &reader{t: t, hosts: startWith(t, 1, flags...), identity: map[string]string{}}
	r.run("web1", "syncagent init --name web1; systemctl enable --now syncagent")
	r.run("web1", "engine="+engine+"\n"+nginxImage)
	return r
}

// cluster runs the script of -kube, and returns what it prints.
func cluster(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(*kube, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", *kube, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// clusterHost starts a cluster of one node. Beside it runs web1, which has kubectl and Docker with the image of syncagent.
func clusterHost(t *testing.T) *reader {
	t.Helper()
	kubectl, err := exec.LookPath("kubectl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cluster(t, "down") })
	cluster(t, "up", "1")
	cluster(t, "run", "outside", "touch /run/outside && mount --bind /proc/self/ns/net /run/outside")
	// Docker only builds images here, and must leave the cluster's network alone.
	if err := inLab(`echo '{"bridge": "none", "iptables": false, "ip-forward": false}' >/run/daemon.json`); err != nil {
		t.Fatal(err)
	}
	r := engineHost(t, "docker", "--network-namespace-path=/run/outside",
		"--bind-ro=/run/daemon.json:/etc/docker/daemon.json", "--bind-ro="+kubectl+":/usr/local/bin/kubectl")
	r.run("web1", "mkdir .kube; cat >.kube/config <<'END'\n"+cluster(t, "ctl", "config", "view", "--raw")+"\nEND")
	r.run("lab", "cp -r ../../configs /mnt/web1/root/root")
	r.run("web1", "mkdir bin; cp /usr/bin/syncagent bin; tar -c bin configs/Dockerfile | docker build -f configs/Dockerfile -t syncagent -")
	return r
}

// push gives the cluster an image of web1 under some names, in place of a registry.
func (r *reader) push(image, names string) {
	r.t.Helper()
	r.run("web1", "for name in "+names+"; do docker tag "+image+" $name; done; docker save -o image.tar "+names)
	cluster(r.t, "load", "/mnt/web1/root/root/image.tar")
}
