package hosts

import "strings"

// readAdmins types the page on which a second admin joins and leaves. The three people share the machine outside the fleet, each in a
// directory of their own, and no step runs on a host.
func readAdmins(r *reader) {
	for _, name := range []string{"ann", "keeper"} {
		r.run("admin", "mkdir "+name+"; cp fleet/ca.crt "+name)
		person := *r.host(outside)
		person.login = "cd " + name + "\n"
		r.hosts[name] = &person
	}
	const asAnn = " --server https://web1:7426 --ca ca.crt --key-file ann.key"
	r.read("docs/admins.md",
		example{begins: "syncagent id new ann", on: "ann"},
		example{begins: "syncagent id new safe", on: "admin", before: "admin: cp ann/ann.txt ."},
		example{
			begins: "syncagent acl edit", on: "ann", before: "admin: mv safe.key keeper",
			with: map[string]string{"syncagent acl edit": `EDITOR="sed -i '/^serial/a cn:grafana /metrics read'" syncagent acl edit`},
		},
		example{begins: "admin$ syncagent acl log", before: "ann: syncagent put /by ann" + asAnn},
		example{begins: "syncagent services show", on: "admin"},
		example{begins: "syncagent acl handover @", on: "keeper", before: "admin: cp handover.txt keeper", with: map[string]string{" --server": " -y --server"}},
		example{
			begins: "syncagent acl revoke ann", on: "admin", before: "ann: syncagent acl invite @hosts --admin-key ann.key" + asAnn + " 2>said && exit 1; grep 'is no admin' said",
			then: "ann: ! syncagent get /by" + asAnn + "\nadmin: syncagent history /by | grep -w ann; syncagent acl log | grep ann…",
		},
	)
}

// adminsFollow shows that the hosts trust the keys that have stayed, although their shared file names only the first.
func adminsFollow(r *reader, hosts string) {
	for name := range strings.FieldsSeq(hosts) {
		r.host("admin").soon("syncagent acl handover | grep ^" + name + ` | grep "$(cut -d' ' -f3 spare.txt)" | grep -v "$(cut -d' ' -f3 ann.txt)"`)
	}
}
