package hosts

import "testing"

func TestInstall(t *testing.T) {
	const (
		movesBack = "systemctl stop syncagent; mv -T /srv/syncagent /var/lib/syncagent; sed -i /^data_dir:/d /etc/syncagent/syncagent.yaml; " +
			"rm /etc/systemd/system/syncagent.service.d/data.conf; systemctl daemon-reload; systemctl start syncagent"
		checkNeedsDropIn = "web1: cp -p /etc/syncagent/syncagent.yaml unmoved.yaml; " +
			"sed -i -e '$a data_dir: /srv/syncagent' -e /^data_dir:/d /etc/syncagent/syncagent.yaml; " +
			"syncagent config check --strict >checked 2>&1 && exit 1; grep ReadWritePaths=-/srv/syncagent checked; cp -p unmoved.yaml /etc/syncagent/syncagent.yaml"
		reloadNeedsProgram = "web1: chmod 700 /usr/bin/syncagent; systemctl reload syncagent && exit 1; chmod 755 /usr/bin/syncagent; systemctl reload syncagent"
		followsServices    = `echo '"@hosts": {mirrors: [{name: group, prefix: /group, dir: /srv/group}]}' >services.yaml; ` +
			"syncagent put /group/a first; syncagent services apply services.yaml; syncagent services enable --wait"
	)
	r := network(t, 2, 0)
	r.read("docs/install.md",
		example{begins: "make deb", except: "these hosts have the result; configs/package_test.go makes the others"},
		example{
			begins: "tar -xzf", on: "web2", then: "web2: id syncagent",
			before: "web1: mv syncagent.deb syncagent_1_amd64.deb\n" +
				"web2: dpkg-deb --fsys-tarfile syncagent.deb | gzip -1 >syncagent-1.tar.gz; userdel syncagent", // it has the same files
		},
		example{
			begins: "install -d", on: "web1", then: "web1: setpriv --reuid=syncagent touch /srv/conf/a",
			before: "web1: syncagent init --name web1; systemctl enable --now syncagent; syncagent mirror /certs/web /etc/ssl/web --service web",
		},
		example{ // web1 is still alone, so the value can only come from the moved store
			begins: "systemctl stop syncagent", on: "web1", before: "web1: syncagent put /moved yes\n" + checkNeedsDropIn + "\n" + reloadNeedsProgram,
			then: "web1: syncagent get /moved; syncagent put /moved again; syncagent config check --strict; [ ! -e /var/lib/syncagent/store ]",
		},
		example{
			begins: "syncagent leave", on: "web1", then: "web1: syncagent get /certs/web/a | grep kept",
			before: "web1: " + movesBack + "\n" +
				"web1: echo kept | syncagent put /certs/web/a -; mkdir old; dpkg-deb -R syncagent_1_amd64.deb old; sed -i 's/^Version: .*/Version: 0.0.0~0/' old/DEBIAN/control; dpkg-deb -Znone -b old syncagent_OLD.deb\n" +
				"web2: syncagent join TOKEN --name web2; systemctl enable --now syncagent\n" +
				"web1: syncagent acl admit 'identity web2 12D3KooW...'; syncagent put /ready yes --wait all",
		},
		example{
			begins: "syncagent join \"$(cat", on: "web1",
			before: "web1: " + followsServices + "\nweb1: apt-get purge -y syncagent; apt-get install -y ./syncagent_1_amd64.deb",
			then: "web1: syncagent mirror /certs/web /etc/ssl/web --service web\n" +
				"web1: syncagent put /group/a reinstalled --wait all --for triggered; grep reinstalled /srv/group/a; ! syncagent status | grep mirror-gone",
		},
		example{begins: "listen:", except: "TestQuickStart types it"},
		example{begins: "web1$ syncagent init", except: "TestQuickStart types it"},
		example{begins: "make build && docker", except: "test/image runs the image"},
		example{begins: "kubectl", except: "test/image runs the pods"},
		example{begins: "syncagent init --fleet", except: "test/image runs the pods"},
		example{begins: "kubectl -n syncagent rollout", except: "it needs a cluster"},
		example{begins: "kubectl -n syncagent exec", except: "it needs a cluster"},
	)

	r.host("web1").must(`cd /usr/share/doc/syncagent
for file in *.md docs/*.md; do
	grep -o ']([^)]*)' "$file" | sed 's/^](//; s/[)#].*//' | grep -v : | while read -r link; do
		[ -e "$(dirname "$file")/$link" ] || { echo "$file: there is no $link"; exit 1; }
	done
done`)

	// What was enabled comes back with the package, and nothing else.
	r.host("web1").must("systemctl enable --now syncagent-mirror@web; apt-get remove -y syncagent; ! systemctl is-active syncagent syncagent-mirror@web")
	r.host("web1").must("apt-get install -y ./syncagent_1_amd64.deb")
	r.host("web1").soon("systemctl is-active syncagent syncagent-mirror@web; systemctl is-enabled syncagent syncagent-mirror@web; [ ! -e /etc/syncagent/enabled ]")

	// Purged, it leaves the identity and no settings.
	r.host("web1").must("apt-get purge -y syncagent | grep secrets; [ -e /etc/syncagent/identity.key ]; ! ls /etc/syncagent/services && ! ls /etc/syncagent/*.yaml")
}
