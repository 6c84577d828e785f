package hosts

import (
	"strings"
	"testing"
)

// TestAutoscaling: five hosts join by an invitation while the admin key is elsewhere, and one of them is replaced while another
// is away and the host that made the invitation is gone.
func TestAutoscaling(t *testing.T) {
	const give = "lab: install -m 600 /mnt/web1/root/root/invitation /mnt/NAME/root/root/invitation\nNAME: mv invitation /run/\n"
	given := func(name string) string { return strings.ReplaceAll(give, "NAME", name) }
	firstInvitation := map[string]string{"invite-hosts-2": "invite-hosts"} // this network has no permanent one
	r := network(t, 7, 1)
	r.readBetween(joining, "Ephemeral hosts", "Admit hosts one by one",
		example{begins: "admin$ syncagent acl invite", with: firstInvitation, then: "web1: mv /etc/syncagent/admin.key /mnt"},
		example{begins: "syncagent join", on: "web2", before: given("web2"), then: "web2: syncagent put /ready yes --wait web1"},
		example{begins: "admin$ syncagent hosts -l", with: firstInvitation},
	)
	join := func(name string) {
		r.each(given(name), r.run)
		r.run(name, "syncagent join @/run/invitation; systemctl enable --now syncagent")
	}
	for _, name := range []string{"web3", "web4", "web5", "web6"} {
		join(name)
	}
	for _, name := range []string{"web2", "web3", "web4", "web5", "web6"} {
		r.host(name).soon("syncagent put /from/" + name + " yes --wait all")
	}

	r.run("web3", "systemctl stop syncagent")
	r.run("web4", lost)
	join("web7")
	r.host("web7").soon("syncagent put /from/web7 yes --wait web1")
	r.host("web5").soon("syncagent get /from/web7")
	r.run("web1", "systemctl stop syncagent")
	r.run("web3", "systemctl start syncagent")
	r.host("web3").soon("syncagent get /from/web7; syncagent hosts | grep 'web7-.* ok '")
	r.host("web7").soon("syncagent hosts | grep 'web3-.* ok '; syncagent get /from/web4")
}
