package hosts

import (
	"strings"
	"testing"
)

// repack makes two packages of the one that is tested. 0.1.0 has the configuration as the release had it: as a file about which
// dpkg asks.
const repack = `dpkg --purge syncagent
dpkg-deb -R syncagent.deb new
sed -i 's/^Version: .*/Version: 0.2.0/' new/DEBIAN/control
dpkg-deb -Znone -b new 0.2.0.deb
sed -i 's/^Version: .*/Version: 0.1.0/' new/DEBIAN/control
{ echo '# as it was'; cat new/usr/share/doc/syncagent/syncagent.yaml; } >new/etc/syncagent/syncagent.yaml
echo /etc/syncagent/syncagent.yaml >new/DEBIAN/conffiles
dpkg-deb -Znone -b new 0.1.0.deb`

// TestPackage installs, upgrades, removes and purges packages with dpkg, which has no terminal to ask its questions at.
func TestPackage(t *testing.T) {
	h := start(t, 1)["web1"]
	h.must(repack)
	h.must("dpkg -i 0.1.0.deb")
	if said := h.must("syncagent init --name web1"); !strings.Contains(said, "next: run `systemctl enable --now syncagent`") {
		t.Errorf("root would start an agent whose files the service cannot open:\n%s", said)
	}
	h.must(`systemctl enable --now syncagent
syncagent put /certs/web/a kept
syncagent mirror /certs/web /srv/web --service web
syncagent mirror /certs/web /srv/broken --service broken
sed -i 's/mode: pull/mode: broken/' /etc/syncagent/services/mirror-broken.yaml
echo /mine >>/etc/syncagent/.gitignore
grep -q key /etc/syncagent/.gitignore
sha256sum /etc/syncagent/.gitignore /etc/syncagent/*.* /etc/syncagent/services/* >/root/settings
grep -v yaml settings >identity
grep -q identity.key identity`)

	// A service that does not start again is systemd's to report, and no reason to leave the package half installed.
	const started = "systemctl show --property=ExecMainStartTimestampMonotonic --value syncagent syncagent-mirror@web"
	before := strings.Fields(h.must(started))
	h.must("dpkg -i 0.2.0.deb; sha256sum --check --quiet settings; dpkg-query --show --showformat='${Status} ${Version}' syncagent | grep -x 'install ok installed 0.2.0'")
	for i, at := range strings.Fields(h.must(started)) {
		if at == before[i] {
			t.Errorf("the upgrade restarted not all services: %s, before %s", h.must(started), before)
		}
	}
	h.must("! systemctl is-active syncagent-mirror@broken")

	// A downgrade leaves the settings of the services as they are.
	h.must("dpkg --force-confold -i 0.1.0.deb; sha256sum --check --quiet settings; dpkg -i 0.2.0.deb")

	h.must("dpkg --remove syncagent; sha256sum --check --quiet settings")
	h.must("! systemctl is-active syncagent syncagent-mirror@web")
	h.must("! systemctl is-enabled syncagent syncagent-mirror@web")

	const purge = "dpkg --purge syncagent; sha256sum --check --quiet identity; ! ls /etc/syncagent/*.yaml && ! ls /etc/syncagent/services"
	h.must(purge)

	// The way back that the manual describes.
	h.must(`dpkg -i 0.2.0.deb; syncagent join "$(cat /etc/syncagent/network.token)" --name web1; systemctl enable --now syncagent`)
	h.soon("syncagent get /certs/web/a | grep kept")
	h.must(purge) // also what the package never had as its own file
}
