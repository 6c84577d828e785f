package hosts

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const (
	triggered = " --wait all --for triggered"
	badSite   = "syncagent put /config/web/site.conf 'server { lissten 8080; }'" + triggered
	localSite = "localhost:8080"
	noWarning = "syncagent doctor >said 2>&1; ! grep containers.md said" // config check does not read services
)

func goodSite(answer string) string {
	return `syncagent put /config/web/site.conf 'server { listen 8080; return 200 "` + answer + `\n"; }'` + triggered
}

// recipe types one section of docs/containers.md, from its heading to the next one of any level.
func (r *reader) recipe(heading string, examples ...example) {
	r.t.Helper()
	const file = "docs/containers.md"
	text, err := os.ReadFile("../../" + file)
	if err != nil {
		r.t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	r.readText(file, section, examples)
}

func (r *reader) storeFirstSite() {
	r.t.Helper()
	r.recipe("Applications in containers", example{begins: "syncagent put", on: "web1"})
}

// gets waits until each of the addresses gives this answer.
func (h *host) gets(answer, addresses string) {
	h.t.Helper()
	h.soon("for address in " + addresses + "; do curl -fsSk -m 10 $address | grep -x " + answer + "; done")
}

// underLoad requires that no request to the addresses fails while changes runs.
func (h *host) underLoad(addresses string, changes func()) {
	h.t.Helper()
	h.must(`rm -f requests; systemd-run -q --unit=requests -p StandardOutput=append:/root/requests \
	sh -c 'while sleep 0.05; do curl -fsSk -m 30 ` + addresses + `; done'`)
	h.soon("test -s requests")
	changes()
	answers := h.must("systemctl stop requests; sort requests | uniq -c")
	h.t.Logf("answers:\n%s", answers)
	if strings.Contains(answers, "curl:") {
		h.t.Error("requests failed")
	}
}

// refuses requires that a write exits with 7, and prints the reason.
func (h *host) refuses(write, reason string) {
	h.t.Helper()
	out := h.must(write + ` || echo "exit code $?"`)
	if !strings.Contains(out, "exit code 7\n") || !strings.Contains(out, reason) {
		h.t.Fatalf("%s: want exit code 7 and %q, got\n%s", write, reason, out)
	}
}

// changeSite takes nginx through a good change, a bad one, and its repair.
func (h *host) changeSite(addresses string) {
	h.t.Helper()
	h.underLoad(addresses, func() {
		h.must(goodSite("good"))
		h.gets("good", addresses)
		h.refuses(badSite, "the check")
		h.gets("good", addresses)
		h.must(goodSite("repaired"))
		h.gets("repaired", addresses)
	})
}

// survivesPowerCut requires that the container returns with its files, and takes the next change.
func (h *host) survivesPowerCut() {
	h.t.Helper()
	h.must(goodSite("before"))
	h.stop()
	if err := h.boot(); err != nil {
		h.t.Fatal(err)
	}
	h.gets("before", localSite)
	h.must(goodSite("after"))
	h.gets("after", localSite)
}

func TestContainersDocker(t *testing.T) {
	needsEngines(t)
	r := engineHost(t, "docker", bridged)
	r.storeFirstSite()
	r.recipe("Docker and Compose",
		example{begins: "services:", on: "web1", before: "web1: mkdir /etc/web", saveAs: "/etc/web/compose.yaml"},
		example{
			begins: "docker pull", on: "web1", then: "web1: curl -sS localhost:8080 | grep -x one",
			with: map[string]string{"docker pull": "docker inspect", "docker compose": "docker-compose"},
		},
	)
	web := r.host("web1")
	web.changeSite(localSite)
	web.soon(noWarning) // doctor fails until the refused site is repaired
	r.recipe("Reload with a signal", example{begins: "docker exec", on: "web1"})
	web.must("systemctl restart docker")
	web.gets("repaired", localSite)
	web.survivesPowerCut()
	web.compareChecks()
}

// compareChecks gives a bad file to each check in the page's table.
func (h *host) compareChecks() {
	const (
		mirror = "syncagent mirror /config/web /srv/web --once --owner 101"
		test   = ":/etc/nginx/conf.d:ro nginxinc/nginx-unprivileged nginx -t'"
	)
	h.must("syncagent services remove web")
	for _, check := range []string{
		"'docker exec web nginx -t'",
		"'docker run --rm -v /srv/web" + test,
		"'docker run --rm -v $SYNCAGENT_STAGED" + test,
		"'docker run --rm --user 0 -v $SYNCAGENT_STAGED" + test,
		"'docker run --rm -v /srv/web" + test + " --check-in-place",
		"'docker exec web nginx -t' --check-in-place",
	} {
		h.must("syncagent put /config/web/site.conf 'server { listen 8080; }'; " + mirror + "; syncagent put /config/web/site.conf 'typo;'")
		out, err := h.run(mirror + " --check " + check)
		if err == nil || !strings.Contains(out, "unknown directive") {
			h.t.Errorf("--check %s: %v\n%s", check, err, out)
		}
		h.must("grep listen /srv/web/site.conf")
	}
}

func TestContainersPodman(t *testing.T) {
	needsEngines(t)
	r := engineHost(t, "podman", bridged)
	r.run("web1", podmanSettings)
	r.storeFirstSite()
	r.recipe("podman under systemd",
		example{begins: "[Unit]", on: "web1", saveAs: "/etc/systemd/system/web.service"},
		example{begins: "podman pull", on: "web1", with: map[string]string{"podman pull": "podman inspect"}},
	)
	web := r.host("web1")
	web.gets("one", localSite)
	web.must(noWarning)
	web.changeSite(localSite)
	web.survivesPowerCut()

	// An application that cannot reload is restarted.
	web.must("sed -i /^ExecReload/d /etc/systemd/system/web.service; systemctl daemon-reload; " + goodSite("restarted"))
	web.gets("restarted", localSite)

	// A check may also enter the running container.
	web.must(`syncagent mirror /config/web /srv/web --service web --owner 101 --file-mode 0600 --rollback \
	--check 'podman exec web nginx -t' --on-change 'systemctl restart web'`)
	web.must(goodSite("entered"))
	web.refuses(badSite, "the check")
	web.gets("entered", localSite)
}

func TestContainersKubernetes(t *testing.T) {
	needsEngines(t)
	if *kube == "" {
		t.Skip("it needs a cluster: make containers CLUSTER=SCRIPT")
	}
	r := clusterHost(t)
	r.push("syncagent", "registry.example.com/syncagent:1 $(kubectl kustomize configs/k8s | grep -om1 'syncagent:[0-9].*')")
	r.publishSecret() // first, since it needs no agent in the cluster
	r.runPods()
	r.runPodsInWaves()
}

// awaitsCertificate leaves an nginx that cannot start without its certificate.
const awaitsCertificate = `systemctl stop nginx
echo 'server { listen 443 ssl; ssl_certificate /etc/ssl/www/tls.crt; ssl_certificate_key /etc/ssl/www/tls.key; return 200 "www\n"; }' >/etc/nginx/conf.d/www.conf`

func (r *reader) publishSecret() {
	web := r.host("web1")
	address := strings.Fields(cluster(r.t, "run", "outside", "hostname -I"))[0]
	web.must(servesTLS + "\n" + awaitsCertificate)
	web.must(`kubectl create namespace certs; kubectl label namespace certs pod-security.kubernetes.io/enforce=restricted
for name in old new; do openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -keyout $name.key -out $name.crt; done`)
	setSecret := func(cert, key string) {
		web.must(fmt.Sprintf("kubectl -n certs create secret generic www-tls --from-file=tls.crt=%s --from-file=tls.key=%s --dry-run=client -o yaml | kubectl apply -f -", cert, key))
	}
	runJob := func(name, outcome string) {
		web.must(fmt.Sprintf("kubectl -n certs create job %s --from=cronjob/publish-www; kubectl -n certs wait job/%[1]s --for=condition=%s --timeout 3m", name, outcome))
	}
	setSecret("old.crt", "old.key")
	r.recipe("Publish a Kubernetes Secret to hosts outside the cluster",
		example{begins: "syncagent acl admit", on: "web1", before: "web1: mkdir -p fleet; cp /etc/syncagent/ca.crt fleet/"},
		example{begins: "apiVersion: batch", on: "web1", saveAs: "publish.yaml", with: map[string]string{"web1": address}},
		example{begins: "syncagent mirror", on: "web1"},
		example{begins: "kubectl -n certs apply", on: "web1", then: "web1: curl -fsS --cacert old.crt https://localhost"},
	)
	web.must(`kubectl -n certs patch cronjob publish-www -p '{"spec": {"suspend": true}}'`) // a scheduled run would race with those below
	web.underLoad("https://localhost", func() {
		setSecret("new.crt", "old.key")
		runJob("mismatch", "failed")
		web.must("syncagent status | grep 'key values mismatch'; cmp old.crt /etc/ssl/www/tls.crt")
		setSecret("new.crt", "new.key")
		runJob("renewal", "complete")
		web.soon("curl -fsS --cacert new.crt https://localhost")
	})
	web.must(`syncagent ls /tls/www | xargs | grep -x '/tls/www/tls.crt /tls/www/tls.key'
stat -c '%U %a' /etc/ssl/www/tls.key | grep -x 'root 600'`)
}

// sites prints the addresses of the pods.
const sites = `kubectl -n web get pods -o jsonpath='{range .items[*]}{.status.podIP}:8080 {end}'`

// rollOut runs a command that replaces or adds pods, waits until only so many ready ones are left, and returns their addresses.
func (h *host) rollOut(command string, pods int) string {
	h.t.Helper()
	h.must(command + `
kubectl -n web rollout status deployment/web --timeout 5m || { kubectl -n web logs -l app=web -c mirror --prefix; false; }`)
	h.soon(fmt.Sprintf("%s | wc -w | grep -x %d", sites, pods))
	return h.must(sites)
}

func (r *reader) runPods() {
	const image = "registry.example.com/web:1"
	web := r.host("web1")
	web.must(`kubectl create namespace syncagent
syncagent acl invite @hosts --permanent | kubectl -n syncagent create secret generic syncagent-token --from-file=token=/dev/stdin
sed -i /example.yaml/d configs/k8s/kustomization.yaml
kubectl apply -k configs/k8s
kubectl -n syncagent rollout status daemonset/syncagent --timeout 5m`)
	r.storeFirstSite()
	r.recipe("Kubernetes",
		example{begins: "docker build", on: "web1", with: map[string]string{"docker push": "docker inspect"}},
		example{begins: "apiVersion: apps", on: "web1", saveAs: "web.yaml"},
		example{begins: "kubectl create namespace", on: "web1", adapt: func(block string) string {
			r.push(image, image)
			return block
		}},
	)
	pods := web.must(sites)
	web.gets("one", pods)
	web.changeSite(pods)

	// A new pod waits for the repair of a bad value.
	web.refuses(badSite, "the check")
	web.must("kubectl -n web scale deployment/web --replicas 3")
	web.soon("kubectl -n web logs -c mirror $(kubectl -n web get pods --field-selector status.phase=Pending -o name) | grep 'check refused'")
	web.gets("scaled", web.rollOut(goodSite("scaled"), 3))

	// Pods that terminate sign off.
	web.must("kubectl -n web scale deployment/web --replicas 1")
	web.soon(sites + " | wc -w | grep -x 1")
	web.must(goodSite("fewer"))

	// A pod keeps its files through a reboot, although a bad value is stored.
	web.refuses(badSite, "the check")
	cluster(r.t, "stop", "node1")
	cluster(r.t, "start", "node1")
	web.soon("curl -fsS -m 3 $(" + sites + ") | grep -x fewer")
	web.soon(goodSite("rebooted"))

	// A pod on a node without power cannot sign off.
	cluster(r.t, "stop", "node1")
	web.must("kubectl -n web delete pods --all --force")
	cluster(r.t, "start", "node1")
	web.must("kubectl -n web rollout status deployment/web --timeout 5m")
	web.soon("kubectl -n syncagent exec daemonset/syncagent -- /syncagent status | grep mirror-gone")
	r.recipe("A deleted pod makes `--wait` fail",
		example{begins: "kubectl", on: "web1", with: map[string]string{"AGENT_POD": "daemonset/syncagent"}},
	)
	web.must(goodSite("confirmed"))
	web.gets("confirmed", web.must(sites))
}

// runPodsInWaves adds a node and waves. A change that only the probe finds must stay stopped while all pods are replaced.
func (r *reader) runPodsInWaves() {
	const (
		sickSite = "syncagent put /config/web/site.conf 'server { listen 8080; return 503; }'" + triggered
		spread   = `topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, ` +
			`labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [pod-template-hash]}]`
		// stopped succeeds if one node has refused a change, and the other holds it. The table wraps its lines.
		stopped = `syncagent hosts | tr -s ' \n' ' ' | grep 'mirror-incomplete' | grep 'stopped it'`
		// rejections prints the node of each pod that has tried a change and rolled it back.
		rejections = `kubectl -n web get pods --no-headers -o custom-columns=:metadata.name,:spec.nodeName | while read pod node; do
	if kubectl -n web logs $pod -c mirror | grep -q 'a change was rolled back'; then echo $node; fi
done`
	)
	web := r.host("web1")
	defer func() {
		if r.t.Failed() {
			said, _ := web.run("syncagent hosts || true; kubectl -n web get pods -o wide; kubectl -n web logs -l app=web -c mirror --prefix --tail 40")
			r.t.Log(said)
		}
	}()
	cluster(r.t, "up", "2")
	web.must("kubectl -n syncagent rollout status daemonset/syncagent --timeout 5m")
	r.recipe("Add waves", example{begins: "--waves", on: "web1", saveAs: "flags"})
	pods := web.rollOut(`sed -i -e '/--sign-off,$/r flags' -e '/shareProcessNamespace/a\      `+spread+`' web.yaml
sed -i 's/^--waves/            &/' web.yaml
kubectl -n web apply -f web.yaml`, 2)
	web.gets("confirmed", pods)
	web.must(goodSite("waves"))
	web.gets("waves", pods)

	web.refuses(sickSite, "the probe failed")
	web.soon(stopped)
	web.gets("waves", pods)
	canary := web.must(rejections)
	if len(strings.Fields(canary)) != 1 {
		r.t.Fatalf("the change was tried on %q, want one node", canary)
	}

	pods = web.rollOut("kubectl -n web rollout restart deployment/web", 2)
	web.soon(stopped)
	web.gets("waves", pods)
	if again := web.must(rejections); again != "" && again != canary {
		r.t.Errorf("after the restart, the change was tried on %q, and before it on %q", again, canary)
	}
	web.must("! syncagent hosts /config/web")

	web.must(goodSite("healthy"))
	web.gets("healthy", pods)
}
