# Sourced by demo.sh and rollout.sh, which are called with the program as their argument: a temporary directory for agents on this
# machine. When the script ends, so do all processes whose IDs are in $pids, and nothing is left behind.

[ -x "${1:?usage: $0 SYNCAGENT}" ] || { echo "$1 is no program: \`make build\` makes bin/syncagent" >&2; exit 2; }
bin=$(cd "$(dirname "$1")" && pwd)
base=${TMPDIR:-/tmp}
[ ${#base} -le 60 ] || base=/tmp # the path of a unix socket has at most 107 bytes
work=$(mktemp -d "$base/syncagent-demo.XXXXXX")
pids=
loopback=/ip4/127.0.0.1/tcp/0 # for --listen: a free port that no other machine can reach
name=$(basename "$0" .sh)

finish() {
	code=$?
	trap - EXIT
	for pid in $pids; do kill "$pid" 2>/dev/null || :; done
	for pid in $pids; do wait "$pid" 2>/dev/null || :; done
	if [ "$code" -ne 0 ]; then
		echo "$name: FAILED; the last lines of the logs:" >&2
		tail -n 5 "$work"/*.log >&2 || :
	fi
	rm -rf "$work"
	exit "$code"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Nothing from the caller's environment or home directory takes part.
for variable in $(env | sed -n 's/^\(SYNCAGENT_[A-Z0-9_]*\)=.*/\1/p'); do unset "$variable"; done
export HOME="$work" XDG_STATE_HOME="$work/state" XDG_CONFIG_HOME="$work/config" PATH="$bin:$PATH"
umask 022 # triggers that a group may write are refused
cd "$work"

fail() {
	echo "$name: $*" >&2
	exit 1
}

# await waits until a command succeeds, as long as everything in the background runs.
await() {
	what=$1
	shift
	tries=0
	until "$@" >/dev/null 2>&1; do
		for pid in $pids; do
			kill -0 "$pid" 2>/dev/null || fail "a background command ended while waiting: $what"
		done
		tries=$((tries + 1))
		[ "$tries" -le 3000 ] || fail "waited too long: $what"
		sleep 0.1
	done
}
