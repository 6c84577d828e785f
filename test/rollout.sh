#!/bin/sh
# usage: rollout.sh SYNCAGENT
# Ten agents on this machine keep the configuration of nginx. A bad one is rolled out in steps: the first host refuses it, and the
# other nine never show it. Then a good one reaches all. Uses nginx to check the files if it is installed, else looks for a
# missing semicolon. Exit 0 if everything went as told; leaves nothing behind.
set -eu

. "$(dirname "$0")/agents.sh"

cat >check <<'END'
#!/bin/sh
conf=$SYNCAGENT_STAGED/nginx.conf
if command -v nginx >/dev/null; then exec nginx -t -q -e stderr -c "$conf" -g "pid $SYNCAGENT_STAGED/../pid;"; fi
! grep -v '[;{}]$' "$conf"
END
chmod +x check

hosts='web1 web2 web3 web4 web5 web6 web7 web8 web9 web10'
everywhere() { for host in $hosts; do [ "$(cat $host/nginx/nginx.conf)" = "$(cat "$1")" ] || return 1; done; }
serves() { syncagent status -o json --config "$1/syncagent.yaml" | grep -q '"ready": *true'; }
connected() { [ "$(syncagent status -o json --config web1/syncagent.yaml | grep -o '"connected": *true' | wc -l)" -ge 9 ]; }

echo '# Ten hosts with a mirror of /conf/nginx, whose files are checked before they go live.'
for host in $hosts; do
	if [ $host = web1 ]; then
		syncagent init --dir web1 --name web1 --listen $loopback >token 2>init.log
	else
		syncagent join "$(tail -n 1 token)" --dir $host --name $host --listen $loopback 2>join.log | tail -n 1 >>lines
	fi
	mirror="{prefix: /conf/nginx, dir: $work/$host/nginx, check: [$work/check]}"
	sed "s|^mirrors:.*|mirrors: [$mirror]|" $host/syncagent.yaml >config && cat config >$host/syncagent.yaml
	syncagent agent --config $host/syncagent.yaml >$host.log 2>&1 &
	pids="$pids $!"
done
await "web1 is ready" serves web1
syncagent acl admit @lines --config web1/syncagent.yaml >acl.log
await 'all are connected' connected

mkdir old bad good
printf 'events {}\nhttp {\n  server { listen 127.0.0.1:8080; }\n}\n' >old/nginx.conf
printf 'events {}\nhttp {\n  server { listen 127.0.0.1:8080 }\n  gzip on\n}\n' >bad/nginx.conf
printf 'events {}\nhttp {\n  gzip on;\n  server { listen 127.0.0.1:8080; }\n}\n' >good/nginx.conf
syncagent import old /conf/nginx --config web1/syncagent.yaml
await "all have the old file" everywhere old/nginx.conf

echo
echo '# Somebody forgot a semicolon.'
echo '$ syncagent rollout start /conf/nginx --from bad --steps web1,10%,all'
while sleep 0.05; do grep -l 'gzip on' web*/nginx/nginx.conf; done >>seen 2>/dev/null &
pids="$pids $!"
code=0
syncagent rollout start /conf/nginx --from bad --steps web1,10%,all --hold 1s --config web1/syncagent.yaml || code=$?
[ "$code" -eq 6 ] || fail "a bad configuration ended with exit code $code"
await "all have the old file" everywhere old/nginx.conf
[ ! -s seen ] || fail "the bad configuration was live: $(sort -u seen)"
echo 'All ten hosts have the old file, and none ever showed the bad one.'

echo
echo '# With the semicolon.'
echo '$ syncagent rollout start /conf/nginx --from good --steps web1,50%,all'
syncagent rollout start /conf/nginx --from good --steps web1,50%,all --hold 1s --config web1/syncagent.yaml
await "all have the new file" everywhere good/nginx.conf
echo 'All ten hosts have the new file.'
