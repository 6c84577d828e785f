package hosts

import (
	"strings"
	"testing"
)

// The two blocks of user data in the manual begin like this.
const (
	permanentUserData = "#cloud-config\npackages:"
	ephemeralUserData = "#cloud-config\nwrite_files:"
)

// bootWith boots the host as an image, and gives cloud-init its user data in a local seed. It returns the result of `cloud-init status`.
func (h *host) bootWith(userData string) (string, error) {
	h.t.Helper()
	h.must(`test "$(grep -rhs ^datasource_list /etc/cloud)" = 'datasource_list: [NoCloud]'
` + noSources + `
mkdir -p /var/lib/cloud/seed/nocloud; cd /var/lib/cloud/seed/nocloud
printf 'instance-id: %s\nlocal-hostname: %s\n' ` + h.name + " " + h.name + ` >meta-data
cat >user-data <<'END'
` + userData + `END
printf '%s\n' 'apt: {preserve_sources_list: true}' 'locale: false' >/etc/cloud/cloud.cfg.d/99_minimal.cfg
rm /etc/cloud/cloud-init.disabled`)
	h.bootAsImage()
	// Newer releases exit with 2 after mere warnings.
	return h.run("cloud-init status --wait --long || test $? = 2 || { cat /var/log/cloud-init-output.log; exit 1; }")
}

// TestCloudInit boots a permanent and an ephemeral host with the user data of the manual, and one whose invitation is revoked.
func TestCloudInit(t *testing.T) {
	if testing.Short() {
		t.Skip("it installs cloud-init")
	}
	r := fleetOf(t, 5, 2)
	admin := r.host("web1")
	admin.must(`syncagent services enable; syncagent put /app/a first
echo '"@hosts": {mirrors: [{name: app, prefix: /app, dir: /srv/app}]}' | syncagent services apply - --wait all`)
	r.console(typedAgain(t, joining, "admin$ syncagent acl invite"))
	permanent := strings.Replace(typedAgain(t, automation, permanentUserData), "FILE", admin.must("base64 -w0 fleet/syncagent.yaml"), 1)
	ephemeral := strings.Replace(typedAgain(t, automation, ephemeralUserData), "INVITATION", strings.TrimSpace(admin.must("cat invitation")), 1)

	for name, userData := range map[string]string{"web3": permanent, "web4": ephemeral} {
		if out, err := r.host(name).bootWith(userData); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		r.run(name, "grep first /srv/app/a")
	}
	r.run("web4", "systemctl stop syncagent")
	admin.must("syncagent put /app/a second --wait all --for triggered")
	r.run("web3", "grep second /srv/app/a")

	admin.must("syncagent acl revoke invite-hosts-2 -y")
	out, err := r.host("web5").bootWith(strings.Replace(ephemeral, "--wait", "--wait --timeout 15s", 1))
	if err == nil || !strings.Contains(out, "it is revoked") {
		t.Errorf("cloud-init on a refused host: %v\n%s", err, out)
	}
}
