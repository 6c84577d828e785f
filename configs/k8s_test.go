package configs

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

// TestKubernetes holds what keeps an agent on Kubernetes the same member, small in rights, and found by its peers.
// `make lint` holds that Kubernetes knows every field, package test/image that the containers run. Where kubectl is installed,
// it puts the files together.
func TestKubernetes(t *testing.T) {
	const container, join = "$.spec.template.spec.containers[0]", "$.spec.template.spec.initContainers[0]"
	both := map[string]string{
		container + ".securityContext.capabilities.drop[0]":     `"ALL"`,
		container + ".securityContext.readOnlyRootFilesystem":   `true`,
		container + ".securityContext.allowPrivilegeEscalation": `false`,
		join + ".securityContext.capabilities.drop[0]":          `"ALL"`,
		join + ".args[1]": `"@/run/token/token"`,
		"$.spec.template.spec.volumes[0].secret.secretName": `"syncagent-token"`,
		join + ".args[0]":                                            `"join"`,
		container + ".volumeMounts[0].mountPath":                     `"/data"`,
		container + ".readinessProbe.httpGet.path":                   `"/readyz?admitted"`,
		container + ".livenessProbe.httpGet.path":                    `"/healthz"`,
		container + ".startupProbe.httpGet.path":                     `"/healthz"`,
		container + ".startupProbe.failureThreshold":                 `360`,
		container + ".ports[0].containerPort":                        `7424`,
		"$.spec.template.spec.automountServiceAccountToken":          `false`,
		"$.spec.template.spec.securityContext.seccompProfile.type":   `"RuntimeDefault"`,
		"$.spec.template.spec.containers[0].resources.limits.memory": `"768Mi"`,
		"$.spec.template.spec.terminationGracePeriodSeconds":         `30`,
	}
	for file, own := range map[string]map[string]string{
		"k8s/daemonset.yaml": {
			"$.kind":                                        `"DaemonSet"`,
			"$.spec.template.spec.tolerations":              `[{"effect":"NoSchedule","operator":"Exists"}]`,
			container + ".args":                             `["agent","--config","/data/syncagent.yaml"]`,
			container + ".readinessProbe.httpGet.port":      `7425`,
			"$.spec.template.spec.volumes[1].hostPath.path": `"/var/lib/syncagent"`,
			"$.spec.template.spec.containers[1].args[3]":    `"--file-mode"`,
			"$.spec.template.spec.containers[1].args[4]":    `"0600"`,
			"$.spec.selector.matchLabels":                   `{"app.kubernetes.io/name":"syncagent"}`,
			"$.spec.template.metadata.labels":               `{"app.kubernetes.io/name":"syncagent"}`,
		},
		"k8s/statefulset.yaml": {
			"$.kind":            `"StatefulSet"`,
			container + ".args": `["agent"]`,
			container + ".readinessProbe.httpGet.port":          `"http"`,
			container + ".ports[2].containerPort":               `7425`,
			"$.spec.template.spec.securityContext.runAsNonRoot": `true`,
			"$.spec.serviceName":                                `"syncagent"`,
			"$.spec.selector.matchLabels":                       `{"app.kubernetes.io/name":"syncagent-set"}`,
			"$.spec.template.metadata.labels":                   `{"app.kubernetes.io/name":"syncagent-set"}`,
			"$.spec.volumeClaimTemplates[0].metadata.name":      `"data"`,
		},
	} {
		documents := strings.Split(read(t, file), "\n---\n")
		set := documents[len(documents)-1]
		for _, want := range []map[string]string{both, own} {
			for path, value := range want {
				if got := valueAt(t, set, path); got != value {
					t.Errorf("%s: %s is %s, want %s", file, path, got, value)
				}
			}
		}
	}
	if kubectl, err := exec.LookPath("kubectl"); err == nil {
		if out, err := exec.Command(kubectl, "kustomize", "k8s").CombinedOutput(); err != nil || !strings.Contains(string(out), "image: syncagent:0.11.0") {
			t.Errorf("%v\n%s", err, out)
		}
	}
}

// TestPodsJoinThroughEachOther holds that join is given the name of a Service that leads to the agents of its own set.
func TestPodsJoinThroughEachOther(t *testing.T) {
	for file, domain := range map[string]string{"k8s/daemonset.yaml": "", "k8s/statefulset.yaml": ".syncagent.svc"} {
		service, set, _ := strings.Cut(read(t, file), "\n---\n")
		ip, selector := valueAt(t, service, "$.spec.clusterIP"), valueAt(t, service, "$.spec.selector")
		if ip != `"None"` || selector != valueAt(t, set, "$.spec.template.metadata.labels") {
			t.Errorf("%s: the service has the address %s and selects %s", file, ip, selector)
		}
		name := strings.Trim(valueAt(t, service, "$.metadata.name"), `"`)
		args := valueAt(t, set, "$.spec.template.spec.initContainers[0].args")
		if !strings.Contains(args, `"--peer","`+name+domain+`:7424"`) {
			t.Errorf("%s: join does not get the service %s: %s", file, name, args)
		}
	}
}

// valueAt returns a place of a document as JSON.
func valueAt(t *testing.T, document, path string) string {
	t.Helper()
	p, err := yaml.PathString(path)
	if err != nil {
		t.Fatal(err)
	}
	var v any
	if err := p.Read(strings.NewReader(document), &v); err != nil {
		t.Errorf("%s: %v", path, err)
	}
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
