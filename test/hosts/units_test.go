package hosts

import "testing"

// TestUnits tries what the units must allow checks and commands to do. See also the flag -older-systemd.
func TestUnits(t *testing.T) {
	h := network(t, 1, 1).host("web1")
	h.must(`for p in own service; do syncagent put /$p/needed 1; syncagent put /$p/other 1; done
printf '#!/bin/sh\ntest -e "$1/needed" && ! test -e "$1/bad"\n' >/usr/local/bin/judge
chmod 755 /usr/local/bin/judge
echo 'mirrors: [{prefix: /own, dir: /srv/conf, check: judge /srv/conf}]' >>/etc/syncagent/syncagent.yaml
` + writable + `
mkdir -p /lib/modules/driver
syncagent mirror /service /srv/service --service app --check 'judge /srv/service' --on-change 'test -e /lib/modules/driver'`)

	// Only an overlay shows a check that a file is added or removed.
	const wait = " --wait all --for triggered"
	for prefix, dir := range map[string]string{"/own": "/srv/conf", "/service": "/srv/service"} {
		h.must("syncagent put " + prefix + "/new/good 1" + wait)
		h.must("! syncagent put " + prefix + "/bad 1" + wait)
		h.must("judge " + dir)
		h.must("syncagent rm " + prefix + "/bad" + wait)
		h.must("! syncagent rm " + prefix + "/needed" + wait)
		h.must("judge " + dir)
	}
	h.must("! journalctl | grep 'no private view'")
	actsAsRoot(h)
	passesTheStartLimit(h)
	retriesTheAgent(h)
}

// actsAsRoot gives a service commands that a sandbox would refuse, or keep from the host.
func actsAsRoot(h *host) {
	h.t.Helper()
	h.must(`mkdir /srv/cache; useradd -m ann; syncagent put /mounts/fstab 'none /srv/cache tmpfs size=1m 0 0'
syncagent mirror /mounts /home/ann/conf --service mounts --on-change 'mount -a --fstab $DIR/fstab && touch /root/ran /tmp/ran'
mountpoint /srv/cache; rm /root/ran /tmp/ran
code=0; syncagent mirror /mounts /srv/failing --service failing --on-change false || code=$?; [ $code = 8 ]
code=0; syncagent mirror /mounts /srv/refused --service refused --check false || code=$?; [ $code = 8 ]; syncagent services remove refused
systemctl is-active syncagent-mirror@failing; syncagent services remove failing`)
}

// passesTheStartLimit restarts a unit more often than systemd allows, for good changes and for a rollback.
func passesTheStartLimit(h *host) {
	h.t.Helper()
	h.must(`printf '%s\n' '[Unit]' StartLimitIntervalSec=1h StartLimitBurst=1 '[Service]' 'ExecStartPre=grep -q good /srv/limited/conf' \
	'ExecStart=sleep 1d' >/etc/systemd/system/limited.service
syncagent put /limited/conf good
syncagent mirror /limited /srv/limited --service limited --on-change 'systemctl restart limited' --rollback
syncagent put /limited/conf 'good too' --wait all --for triggered`)
	h.must("! syncagent put /limited/conf bad --wait all --for triggered")
	h.soon("systemctl is-active limited")
	h.must("syncagent put /limited/conf good --wait all --for triggered")
}

// retriesTheAgent takes away what systemd needs to start the agent. The unit must fail and come back, while that of a host without a
// network is skipped.
func retriesTheAgent(h *host) {
	h.t.Helper()
	for breaks, repairs := range map[string]string{
		"mv /var/lib/syncagent /srv/data; ln -s /srv/data /var/lib/syncagent": "mv /var/lib/syncagent link; cp -a /srv/data /var/lib/new; mv -T /var/lib/new /var/lib/syncagent",
		"sed -i s/^syncagent:/away:/ /etc/passwd":                             "sed -i s/^away:/syncagent:/ /etc/passwd",
	} {
		h.must("systemctl stop syncagent; " + breaks)
		h.must("syncagent services enable 2>&1 | grep 'the agent has not started'")
		h.must(repairs)
		h.soon("syncagent status")
	}
	h.must(`systemctl stop syncagent-services syncagent; rm /etc/syncagent/identity.key; : >/etc/syncagent/syncagent.yaml
systemctl start syncagent; systemctl is-active syncagent | grep -x inactive`)
}
