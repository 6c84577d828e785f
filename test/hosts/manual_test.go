package hosts

import (
	"fmt"
	"testing"
)

// TestManual types the pages that have many small examples, on the same hosts.
func TestManual(t *testing.T) {
	const socket = "/run/syncagent/agent.sock"
	r := network(t, 2, 2)
	exits := func(endOfCommand string, code int) map[string]string {
		return map[string]string{endOfCommand + "\n": fmt.Sprintf("%s && exit 1 || test $? = %d\n", endOfCommand, code)}
	}
	r.read("docs/import-export.md",
		example{begins: "web1$ syncagent import ./data", before: "web1: mkdir data; echo 1 | tee data/app.ini data/old.ini", then: "web2: syncagent get /data/old.ini"},
		example{begins: "web1$ rm data/old.ini", then: "web1: syncagent import ./data /data --delete\nweb2: ! syncagent get /data/old.ini"},
		example{begins: "syncagent import /etc/letsencrypt", except: "certificates_test.go has links of certbot"},
		example{begins: "git archive", except: "git is not on these hosts, so examples.txtar types it"},
		example{
			begins: "web1$ syncagent import /tls/..data",
			before: "web1: mkdir -p /tls/..2027_01_01_1; cd /tls; ln -s ..2027* ..data; echo 1 | tee ..data/tls.{crt,key}; ln -s ..data/* .",
		},
		example{
			begins: "web1$ syncagent import repo ", with: exits("--delete", 6),
			before: "web1: mkdir -p repo/dist blog; touch repo/dist/{a,b,c} blog/{d,e,f}; syncagent import repo/dist /sites/shop; syncagent import blog /sites/blog",
		},
		example{begins: "./generate-values", on: "web1", with: map[string]string{"./generate-values": "syncagent export /data -"}, then: "web2: syncagent get /generated/app.ini"},
		example{
			begins: "syncagent import ./site", on: "web1",
			before: "web1: mkdir site; echo 1 >site/vendor-1.js; syncagent import site /site; rm site/*; head -c 400000 /dev/zero >site/vendor-2.js; echo 2 >site/index.html",
			then:   "web2: syncagent ls /site | xargs | grep -x '/site/index.html /site/vendor-2.js'",
		},
		example{begins: "consul kv export", except: "cmd/syncagent/testdata has what these programs print"},
		example{begins: "web1$ syncagent import app.env", before: `web1: printf 'DB_HOST=db1\nDB_PORT=5432\n' >app.env`},
		example{begins: "env -i dash", on: "web1", before: `web1: printf 'DB_PORT=543\nDB_PORT=${DB_PORT}2\n' >.env; syncagent rm /app/DB_PORT`},
		example{begins: "syncagent export /certs", on: "web1", before: "web1: echo key | syncagent put /certs/web/tls.key -", with: map[string]string{"ssh other tar -x": "tar -t"}, then: "web1: grep key certs/web/tls.key; test -s certs.tar.gz; test -s certs.jsonl"},
		example{begins: "web1$ syncagent export /app"},
	)
	r.read("test/hosts/testdata/import-refusals.md",
		example{begins: "web1$ syncagent import repo/dist", with: exits("--delete", 6)},
		example{begins: "web1$ mkdir -m 700", with: exits("import build /www", 6)},
		example{begins: "web1$ chmod 640", with: exits("import data /data", 6)},
		example{begins: "web1$ syncagent import data", then: "web2: syncagent ls -l /data/app.ini | grep 0644"},
	)
	r.run("web1", `syncagent acl admit "$(syncagent id new deploy)" --group ''; syncagent acl show | sed '/^serial/a deploy /certs rw\ncn:grafana /certs read' >policy.txt
syncagent acl apply policy.txt; echo new >tls.key`)
	r.read("docs/api.md",
		example{
			begins: "syncagent put /credentials/db-password", on: "web1", then: "web1: grep secret /run/shop; syncagent rm /credentials/db-password; ! systemctl restart shop",
			before: `web1: echo secret >password; printf '[Service]\nType=oneshot\nExecStart=cp ${CREDENTIALS_DIRECTORY}/db-password /run/shop' >/etc/systemd/system/shop.service`,
		},
		example{begins: "local_rules:", on: "web1", before: "web1: useradd deploy; useradd grafana; groupadd ops; chmod 711 /root", then: "web1: setpriv --reuid=deploy --regid=syncagent --clear-groups syncagent get /certs/web/tls.key"},
		example{begins: "S=", on: "web1", then: "web1: syncagent ls -l /certs/web/tls.key | grep 0600"},
		example{begins: `{"cursor"`, except: "it is output"},
		example{begins: "grpcurl", on: "web1", with: map[string]string{"grpcurl": ": grpcurl", "$S": socket}},
		example{begins: "syncagent cert server", on: "web1"},
		example{begins: "api:", except: "the configuration has this section already: it is filled in below"},
		example{
			begins: "syncagent cert client grafana", on: "web1",
			before: `web1: cp /etc/syncagent/ca.* .; cd /etc/syncagent; sed -i 's|^    listen: ""|    listen: 0.0.0.0:7426|; s|^    cert: ""|    cert: /etc/syncagent/server.crt|; s|^    key: ""|    key: /etc/syncagent/server.key|; s|client_ca: ""|client_ca: /etc/syncagent/ca.crt|' syncagent.yaml; systemctl restart syncagent`,
		},
		example{begins: "export SYNCAGENT_SERVER", on: "web1"},
		example{begins: "local_rules:", except: "TestSetupOfReplds in test/e2e writes by such entries"},
		example{begins: "package main", except: "TestDocumentPrograms compiles it"},
		example{begins: "require syncagent", except: "TestDocumentModule uses it"},
		example{begins: "c, err :=", except: "agent/client has examples that run"},
		example{begins: "store, err :=", except: "agent/client/datastore has an example that runs"},
		example{begins: "indexes:", on: "web1", before: "web1: rm /etc/syncagent/as-written; echo '{\"meta\":{\"owner\":\"ann\"}}' | syncagent put /apps/shop -", then: "web1: syncagent ls --index owner=ann | grep shop"},
		example{begins: "syncagent ls --index", on: "web1", with: map[string]string{"grpcurl": ": grpcurl", "$S": socket}},
		example{begins: "curl --unix-socket $S -o cpu.pb", on: "web1", with: map[string]string{"$S": socket, "seconds=10": "seconds=1", "go tool pprof": "test -s"}},
	)
	searchAfterTheft(r)
}
