package hosts

// searchAfterTheft types SECURITY.md on web1, which serves TLS and has its authority in the home of root. The search must find every
// put and delete of the stolen name, including an overwritten one, and nothing by the host or by a longer name.
func searchAfterTheft(r *reader) {
	r.t.Helper()
	r.run("web1", `sed -i '/^local_rules:$/a\  - {user: "cn:acme", rules: ["/certs rw"]}\n  - {user: "cn:acme2", rules: ["/certs rw"]}' /etc/syncagent/syncagent.yaml
systemctl reload syncagent
syncagent cert client acme; syncagent cert client acme2
as() { syncagent "${@:2}" --server https://web1:7426 --ca ca.crt --cert $1.crt --key-file $1.key; }
mkdir forged; for name in a b c d e; do echo forged >forged/$name; done
as acme import forged /certs/shop
as acme rm /certs/web/tls.key
as acme2 put /certs/shop/other good
syncagent put /certs/shop/a good
journalctl --sync`)
	r.read("SECURITY.md", example{
		begins: "journalctl", on: "web1", with: map[string]string{"-f writes": "-f writes >found"},
		then: `web1: grep -o '/certs/[^"]*' found | sort | xargs basename -a | xargs | grep -x 'a b c d e tls.key'`,
	})
}
