package hosts

import (
	"testing"

	"syncagent/internal/test/testkit"
)

// TestFrozenServices: the files of a stopped and of a masked service keep what the operator has written.
func TestFrozenServices(t *testing.T) {
	testkit.Slow(t)
	const (
		apply = "echo '# an unchanged text is not published' >>services.yaml; syncagent services apply services.yaml --wait all >out 2>&1"
		// The apply comes last: when it returns, the follower has looked at every unit.
		frozen = apply + `; grep 'mirror@stopped does not run on web1' out; grep 'mirror@masked does not run on web1' out
			test "$(systemctl is-active syncagent-mirror@stopped)" = inactive; test "$(systemctl is-enabled syncagent-mirror@masked)" = masked
			grep fix /srv/stopped/a; grep fix /srv/masked/a; systemctl is-active syncagent-mirror@other`
		scripts  = "/var/lib/dpkg/info/syncagent."
		upgrade  = scripts + "postinst configure 0.1"
		followed = "syncagent status >status; grep /syncagent/services status | grep -w ok"
	)
	h := network(t, 1, 1).host("web1")
	h.must(`syncagent services enable; syncagent put /app/a stored
		printf '"@hosts":\n  mirrors:\n' >services.yaml
		for name in stopped masked other; do echo "    - {name: $name, prefix: /app, dir: /srv/$name, check: 'true'}" >>services.yaml; done
		` + apply + `
		systemctl stop syncagent-mirror@stopped; systemctl mask --now syncagent-mirror@masked
		echo fix | tee /srv/stopped/a /srv/masked/a`)
	for _, event := range []string{
		"sed -i /other/s/true/:/ services.yaml",
		"systemctl restart syncagent-services",
		upgrade,
		scripts + "prerm remove; " + upgrade,
		"systemctl stop syncagent; " + upgrade + `; test "$(systemctl is-active syncagent)" = inactive; systemctl start syncagent`,
		"sed /stopped/s/true/false/ services.yaml | syncagent services apply - --wait all || code=$?; test $code = 7",
	} {
		t.Log(event)
		h.soon(followed)
		h.must(event)
		h.must(frozen)
	}

	h.stop()
	if err := h.boot(); err != nil {
		t.Fatal(err)
	}
	h.soon(followed + "; grep stored /srv/stopped/a")
	h.must("sed -i s/true/:/ services.yaml; " + apply + " || code=$?; test $code = 7; grep 'systemctl unmask' out; grep fix /srv/masked/a")
	h.must("systemctl unmask syncagent-mirror@masked")
	h.soon("grep stored /srv/masked/a")

	h.must("syncagent services disable; syncagent services enable")
	h.soon("syncagent status >status; grep 'services remove other' status")
	h.must("syncagent services remove other")
	h.soon("systemctl is-active syncagent-mirror@other")
}
