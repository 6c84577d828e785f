package hosts

import "testing"

// wikiSetup runs Debian's DokuWiki, which anybody may edit here. The command `save PAGE TEXT` does what a browser does.
const wikiSetup = `echo '<?php $conf["useacl"] = 0; $conf["updatecheck"] = 0; $conf["dnslookups"] = 0;' >/etc/dokuwiki/local.php
systemd-run --uid=www-data php -S 127.0.0.1:8081 -t /usr/share/dokuwiki
cat >/usr/local/bin/save <<'END'
#!/bin/sh -e
curl -fsS -o /dev/null "127.0.0.1:8081/doku.php?id=$1&do=edit"
curl -fsS -o /dev/null "127.0.0.1:8081/doku.php?id=$1" -d 'do[save]=1' -d prefix=. -d "wikitext=$2"
END
chmod +x /usr/local/bin/save`

func wikiShows(page, text string) string {
	return "curl -fsS -o page '127.0.0.1:8081/doku.php?id=" + page + "'; grep " + text + " page"
}

// TestWiki types the recipe for two web servers. Both edit one page during a cut.
func TestWiki(t *testing.T) {
	if testing.Short() {
		t.Skip("it installs DokuWiki")
	}
	r := network(t, 2, 2)
	web1, web2 := r.host("web1"), r.host("web2")
	for _, h := range r.hosts {
		h.must(wikiSetup)
		h.soon(wikiShows("wiki:welcome", "Congratulations"))
	}
	r.read("docs/publish.md",
		example{begins: "mirrors:", except: "mirrors_test.go types it"},
		example{begins: "syncagent mirror /wiki", on: "web1 web2", before: "web1: save start text-before", then: "web2: " + wikiShows("start", "text-before")},
		example{begins: "web2$ syncagent status", adapt: func(block string) string {
			web2.must("syncagent peers pause")
			for _, name := range []string{"web1", "web2"} {
				r.run(name, "save start text-of-"+name)
				r.host(name).soon("syncagent get /wiki/pages/start.txt | grep text-of-" + name)
			}
			web2.must("syncagent peers resume")
			return block
		}},
	)
	web2.must(`grep text-of-web1 "$(syncagent status | grep -o '/var/lib/.*/pages/start.txt')"`)
	web1.soon(wikiShows("start", "text-of-web2"))
	web1.must("save team:plan text-new")
	web2.soon(wikiShows("team:plan", "text-new"))
	web2.must("save team:plan text-again; save team:other text-other") // in directories that the mirror has made
	web1.soon(wikiShows("team:plan", "text-again"))
	web1.soon(wikiShows("team:other", "text-other"))
	for _, h := range r.hosts {
		t.Log(h.soon("syncagent status >status; cat status; ! grep ALARM status"))
	}
}
