package hosts

import (
	"slices"
	"testing"

	"syncagent/internal/test/testkit"
)

var mariaDB = app{
	name: "mysql", file: "/etc/mysql/mariadb.conf.d/90-shop.cnf",
	good:    `printf '[mysqld]\nreport_host = %s\n' "$MARK"`,
	bad:     `printf '[mysqld]\nreport_host = %s\nno_such_setting = 1\n' "$MARK"`,
	load:    "systemctl restart mariadb",
	ask:     "mariadb -Ne 'select @@report_host'",
	without: "NULL",
}

// TestMariaDB: the database keeps running through three events in which nobody has put a bad value.
func TestMariaDB(t *testing.T) {
	testkit.Slow(t)
	if !isDebian12() {
		t.Skip("it needs the packages of Debian 12")
	}
	const (
		plugin = "/etc/mysql/mariadb.conf.d/provider_lz4.cnf"
		calm   = "syncagent status >status; ! grep ALARM status"
	)
	etcHosts := applications[slices.IndexFunc(applications, func(a app) bool { return a.name == "hosts" })]
	s := servers{network(t, 1, 1), []app{mariaDB, etcHosts}} // the page also edits that file
	h := s.host("web1")
	s.takeOver()
	s.apps = []app{mariaDB}

	h.must("dpkg --purge mariadb-plugin-provider-lz4")
	h.soon("syncagent status >status; grep 'ALARM.*provider_lz4' status")
	h.must("test ! -e " + plugin + "; systemctl restart mariadb")
	s.expect("a purged plugin", always(markImported))
	s.write("syncagent rm "+plugin, 0)
	h.soon(calm)

	h.must(`syncagent acl admit "$(syncagent id new ci --out ci.key)" --group ''
		syncagent acl show | sed '/^serial/a ci /etc/mysql rw' >policy.txt; syncagent acl apply policy.txt`)
	s.write(mariaDB.put(mariaDB.good, markGood)+" --key ci.key", 0)
	h.must("syncagent history " + mariaDB.file + " | grep -w ci; syncagent acl revoke ci --keep-all -y")
	s.write("syncagent put /etc/mysql/mariadb.conf.d/99-later.cnf '# restarts it'", 0)
	s.expect("a revocation that keeps all", always(markGood))

	h.must(`syncagent services show | sed 's/timeout: .*/timeout: 15s/' | syncagent services apply - --wait all
		mkdir -p /etc/systemd/system/mariadb.service.d
		printf '[Service]\nExecStartPre=/bin/sleep 16\n' >/etc/systemd/system/mariadb.service.d/slow.conf; systemctl daemon-reload`)
	h.must(mariaDB.put(mariaDB.good, markLast))
	h.soon("syncagent status >status; grep 'ALARM.*rolled back.*raise .timeout' status; ! grep 'tried again' status")
	s.expect("a start that takes longer than the timeout", always(markGood))
}
