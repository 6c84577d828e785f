package lives

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// Effects that several rows have.
var (
	changed   = values{"sec/b": "changed"}
	removed   = values{"sec/new": ""}
	noneLeft  = values{"pub/a": "", "pub/new": "", "sec/b": "", "sec/new": ""}
	onlyInput = noneLeft.with(values{"pub/a": "changed", "sec/b": firstRound["sec/b"]})
	asThen    = noneLeft.with(firstRound)
	unchanged = values{} // an effect, so that the row also runs once only
)

var (
	inputFiles  = writes("in/pub/a", "changed", "in/sec/b", firstRound["sec/b"])
	changedJSON = `"value":"` + base64.StdEncoding.EncodeToString([]byte("changed")) + `"`
	depotHasIt  = sees("depot", "get $P/sec/b", prints("changed"))
	oldIsErased = exits("depot", "get $P/sec/b $OLD", cli.ExitNotFound)
	notErased   = sees("depot", "history $P/sec/b", lacks("erased"))
	clientIsOut = exits("depot", "acl can $CLIENT write $P", cli.ExitDenied)
	dropsClient = editsPolicy("$CLIENT $P rw", "$CLIENT $P read")
)

const (
	initsFleet = "init --fleet $D/fleet --peer 127.0.0.1"
	erasesOld  = "erase $P/sec/b -y --timeout 10s --admin-key $ADMIN"
)

// table says what exit code 0 promises. Each row has the prefix $P with the values of both rounds, and the directory $D. $THEN is a time
// between the rounds, $OLD and $NEW are the versions of sec/b, and $BACKUP is the depot's backup. The rows run in this order.
var table = []row{
	// Writing.
	{of: "put", line: "put $P/sec/b changed", promise: "all readers get the value, in the old mode", effect: changed, inEnd: keepsMode},
	{of: "put", line: "put $P/sec/b changed --key $KEY", promise: "all readers get the value", client: true, effect: changed},
	{of: "put", line: "put $P/sec/new changed --if-absent", promise: "there was no value", refused: true},
	{of: "put", line: "put $P/sec/new changed --if-absent --key $KEY", promise: "there was no value", client: true, refused: true},
	{of: "put", line: "put $P/sec/gone changed --if-absent", promise: "all readers get the value", effect: values{"sec/gone": "changed"}},
	{of: "put", line: "put $P/sec/b changed --if-version $OLD", promise: "that was the newest version", refused: true},
	{of: "put", line: "put $P/sec/b changed --if-version $NEW", promise: "all readers get the value", effect: changed},
	{of: "put", line: "put $P/sec/b changed --wait all --timeout 3s", promise: "all readers have the value", remote: true, effect: changed, atOnce: depotHasIt},
	{of: "batch", line: "batch $D/ops --wait 2 --timeout 3s", promise: "two hosts have each of the changes", remote: true,
		before: writes("ops", `{"op":"put","path":"$P/pub/a","value":"changed"}`+"\n"+`{"op":"put","path":"$P/sec/b","value":"changed"}`),
		effect: changed.with(values{"pub/a": "changed"}), atOnce: depotHasIt},
	{of: "batch", line: "batch $D/ops", promise: "the path is deleted", before: writes("ops", `{"op":"delete","path":"$P/sec/new"}`), effect: removed},
	{of: "batch", line: "batch $D/ops", promise: "all conditions held", refused: true,
		before: writes("ops", `{"op":"delete","path":"$P/pub/a"}`+"\n"+`{"op":"put","path":"$P/sec/new","value":"changed","if_absent":true}`)},
	{of: "rm", line: "rm $P/sec/new", promise: "no host shows the value", effect: removed},
	{of: "rm", line: "rm -f $P/sec/new", promise: "no host shows the value", effect: removed},
	{of: "rm", line: "rm -f $P/sec/new --key $KEY", promise: "no host shows the value", client: true, effect: removed},
	{of: "rm", line: "rm -f $P/sec/new --wait all --timeout 3s", promise: "no host shows the value now", remote: true, effect: removed,
		atOnce: exits("depot", "get $P/sec/new", cli.ExitNotFound)},
	{of: "rm", line: "rm -f $P/sec/new --dry-run", promise: "it names the path that it would delete", effect: unchanged, atOnce: prints("$P/sec/new")},
	{of: "rm", line: "rm $P/sec/b --if-version $OLD", promise: "that was the newest version", refused: true},
	{of: "rm", line: "rm -r -y $P", promise: "no host shows a value below the prefix", effect: noneLeft},
	{of: "rm", line: "rm -r -f -y $P --wait all --timeout 3s", promise: "no host shows a value below the prefix now", remote: true, effect: noneLeft,
		atOnce: sees("depot", "ls $P --values", gives())},
	{of: "edit", line: "edit $P/sec/b", promise: "all readers get the edited value, in the old mode", effect: changed, inEnd: keepsMode},
	{of: "edit", line: "edit $P/sec/b --wait all --timeout 3s", promise: "all readers have the edited value", remote: true, effect: changed, atOnce: depotHasIt},
	{of: "cp", line: "cp $P/sec/b $P/pub/copy", promise: "all readers get a copy of the newest value", effect: values{"pub/copy": secondRound["sec/b"]}},
	{of: "cp", line: "cp $P/pub/a $P/sec/new", promise: "the target had no other value", refused: true},
	{of: "cp", line: "cp -f $P/pub/a $P/sec/new --wait all --timeout 3s", promise: "all readers have the copy", remote: true,
		effect: values{"sec/new": secondRound["pub/a"]}, atOnce: sees("depot", "get $P/sec/new", gives(secondRound["pub/a"]))},
	{of: "mv", line: "mv $P/sec/b $P/sec/moved", promise: "the newest value is at the target alone", effect: values{"sec/b": "", "sec/moved": secondRound["sec/b"]}},
	{of: "mv", line: "mv $P/pub/a $P/sec/new", promise: "the target had no other value", refused: true},
	{of: "mv", line: "mv -r $P/sec $P/sec2 --wait all --timeout 3s", promise: "all readers have all values at the target alone", remote: true,
		effect: values{"sec/b": "", "sec/new": "", "sec2/b": secondRound["sec/b"], "sec2/new": secondRound["sec/new"]},
		atOnce: exits("depot", "get $P/sec/b", cli.ExitNotFound)},
	{of: "restore", line: "restore $P/sec/b $OLD", promise: "all readers get that value", effect: values{"sec/b": firstRound["sec/b"]}},
	{of: "restore", line: "restore $P --at $THEN -y", promise: "the prefix is as it was then", effect: asThen},
	{of: "restore", line: "restore $P --at $THEN -y --wait all --timeout 3s", promise: "all readers have the prefix as it was then", remote: true, effect: asThen,
		atOnce: sees("depot", "get $P/sec/b", gives(firstRound["sec/b"]))},
	{of: "restore", line: "restore $P --deleted -y", promise: "all deleted values are back",
		effect: values{"pub/gone": firstRound["pub/gone"], "sec/gone": firstRound["sec/gone"]}},
	{of: "import", line: "import $D/in $P", promise: "each file is a value", before: inputFiles, effect: values{"pub/a": "changed", "sec/b": firstRound["sec/b"]}},
	{of: "import", line: "import $D/in $P --delete", promise: "the prefix has the files and nothing else", before: inputFiles, effect: onlyInput},
	{of: "import", line: "import $D/in $P --delete --exclude sec", promise: "the prefix has the files, and what the pattern leaves out",
		before: writes("in/pub/a", "changed"), effect: values{"pub/a": "changed", "pub/new": ""}},
	{of: "import", line: "import $D/in $P --wait all --timeout 3s", promise: "all readers have the files", remote: true,
		before: writes("in/sec/b", "changed"), effect: changed, atOnce: depotHasIt},
	{of: "mirror", line: "mirror $P $D/in --once --mode push --state-dir $D/state", promise: "each file is a value", before: writes("in/sec/b", "changed"), effect: changed},
	{of: "mirror", line: "mirror $P $D/in --once --mode both --state-dir $D/state", promise: "an older file replaces no value",
		before: inTurn(writes("in/sec/new", "changed"), backdates("in/sec/new")), effect: unchanged},
	{of: "mirror", line: "mirror $P $D/in --once --mode both --state-dir $D/state", promise: "an edit replaces no later value",
		before: editsBeforeTheDepot, prepared: values{"sec/own": "later"}, effect: unchanged},
	{of: "erase", line: erasesOld, promise: "no host has the old version, and no value changes", remote: true, effect: unchanged, atOnce: oldIsErased, inEnd: oldIsErased},
	{of: "erase", line: "erase -r $P -y --timeout 10s --admin-key $ADMIN", promise: "no host has an old version below the prefix, and no value changes", remote: true,
		effect: unchanged, atOnce: oldIsErased, inEnd: oldIsErased},
	{of: "erase", line: erasesOld + " --dry-run", promise: "no host has the old version", refused: true, always: notErased},
	{of: "erase", line: "erase $P/typo -y --timeout 10s --admin-key $ADMIN", promise: "the path has versions", refused: true},
	{of: "compact", line: "compact", promise: "no value changes", effect: unchanged},

	// Reading.
	{of: "get", line: "get $P/sec/b", promise: "it prints the value", atOnce: shows("sec/b"), always: notFoundIsTrue},
	{of: "get", line: "get $P/sec/new", promise: "it prints the value", atOnce: gives(secondRound["sec/new"]), always: notFoundIsTrue},
	{of: "get", line: "get $P/sec/b --at $THEN", promise: "it prints the value of that time", atOnce: gives(firstRound["sec/b"])},
	{of: "get", line: "get $P/sec/b $OLD", promise: "it prints that version", atOnce: gives(firstRound["sec/b"])},
	{of: "diff", line: "diff $P/sec/b $OLD --reveal", promise: "it compares with the newest value", atOnce: gives(firstRound["sec/b"], secondRound["sec/b"])},
	{of: "diff", line: "diff $P/sec/b", promise: "it shows no private value", atOnce: all(gives(), prints("differ"))},
	{of: "import", line: "import $D/in $P --diff --reveal", promise: "it compares with the newest values, and writes nothing", before: writes("in/sec/b", "changed"),
		effect: unchanged, atOnce: gives(secondRound["sec/b"])},
	{of: "ls", line: "ls $P --values", promise: "it lists all that the host may read", atOnce: shows("")},
	{of: "ls", line: "ls --count $P", promise: "it counts all that the host may read", atOnce: counts},
	{of: "log", line: "log $P/sec/b -o json", promise: "it lists the newest write, or warns", atOnce: listsChange},
	{of: "undo", line: "undo $CHANGE -y", promise: "all readers get the value before that change", before: putsChanged, prepared: changed,
		effect: values{"sec/b": secondRound["sec/b"]}},
	{of: "history", line: "history $P/sec/b -o json", promise: "it lists the newest version", atOnce: prints("$NEW")},
	{of: "history", line: "history $P/ --all -o json", promise: "it lists every write that the history has", atOnce: listsWrites},
	{of: "watch", line: "watch $P --values -o json", promise: "it prints all that the host may read", endless: true, atOnce: watches},
	{of: "export", line: "export $P $D/out.jsonl", promise: "the file has all values", before: writes("out.jsonl", "earlier"), atOnce: inFiles("out.jsonl", gives(everything...))},
	{of: "export", line: "export $P $D/out.jsonl --covers $P/pub", promise: "the file has all that the host may read", before: writes("out.jsonl", "earlier"),
		atOnce: inFiles("out.jsonl", hasNewest)},
	{of: "export", line: "export $P/typo $D/out.jsonl", promise: "the prefix exists", before: writes("out.jsonl", "earlier"), refused: true},
	{of: "mirror", line: "mirror $P $D/out --once --state-dir $D/state", promise: "the directory has all that the host may read", atOnce: inFiles("out", hasNewest)},
	{of: "render", line: "render $D/template $D/out --state-dir $D/state", promise: "the file has the value",
		before: writes("template", `{{ key "$P/sec/new" }}`, "out", "earlier"), atOnce: inFiles("out", gives(secondRound["sec/new"]))},
	{of: "render", line: "render $D/template $D/out --state-dir $D/state", promise: "a default stands only for a value that does not exist",
		before: writes("template", `{{ keyOrDefault "$P/sec/new" "none" }}`, "out", "earlier"), atOnce: inFiles("out", gives(secondRound["sec/new"]))},
	{of: "reload", line: "reload", promise: "a new template puts no default for a value that is on its way",
		before: addsTemplate(`{{ keyOrDefault "$P/sec/new" "none" }}`), atOnce: keepsNewValue, after: dropsTemplate},
	{of: "reload", line: "reload", promise: "a new template drops no listed value that is on its way",
		before: addsTemplate(`{{ range ls "$P/sec" }}{{ .Value }} {{ end }}`), atOnce: keepsNewValue, after: dropsTemplate},

	// Backups.
	{of: "backup", line: "backup $D/backup", promise: "the file has all values", before: copyOfBackup,
		atOnce: sees("depot", "export $P - --backup $D/backup", gives(everything...))},
	{of: "backup", line: "backup $D/backup --covers $P/pub", promise: "the file has all that the host may read, and records the rest", before: copyOfBackup,
		atOnce: backedUp("$D/backup")},
	{of: "backup", line: "backup $D/backup --partial", promise: "a check of the file tells what it lacks", atOnce: checkTellsOfGaps},
	{of: "export", line: "export $P - --backup $BACKUP", promise: "it prints all values of the file", atOnce: gives(everything...)},
	{of: "restore-backup", line: "restore-backup $BACKUP --config $D/syncagent.yaml --admin-key $ADMIN --group @subject -o json",
		promise: "the new store has all values of the file", before: newDisk, atOnce: restoresAll},

	// Changes in steps.
	{of: "rollout start", line: "rollout start $P/pub --from $D/in --delete --hold 1s --steps all", promise: "the prefix has the files and nothing else", remote: true,
		before: inTurn(writes("in/a", "changed"), mirrorsOn("web", "$P/pub")), effect: values{"pub/a": "changed", "pub/new": ""}},
	{of: "rollout start", line: "rollout start $P/sec --from $D/in --delete --hold 1s --steps all", promise: "the prefix has the files and nothing else", remote: true,
		before: inTurn(writes("in/b", "changed"), mirrorsOn("depot", "$P/sec")), effect: changed.with(removed)},
	{of: "rollout status", line: "rollout status $P/pub", promise: "it names the hosts that have the change", remote: true, before: beginsRollout, atOnce: prints("web")},
	{of: "rollout continue", line: "rollout continue $P/pub", promise: "all readers get the values", remote: true, before: beginsRollout, effect: values{"pub/a": "changed"}},
	{of: "rollout stop", line: "rollout stop $P/pub", promise: "all hosts get their old files", remote: true, before: beginsRollout, inEnd: mirrorComesTo("web", "pub/")},
	{of: "mirror reset", line: "mirror reset $CLIENT", promise: "the new directory gets all that the host may read", before: haltsMirror, inEnd: mirrorComesTo("subject", "")},
	{of: "mirror confirm", line: "mirror confirm $CLIENT", promise: "the mirror held something", before: mirrorsOn("subject", "$P"), refused: true},
	{of: "services apply", line: "services apply $D/services --admin-key $ADMIN", promise: "the hosts of the group get the file",
		before: writes("services", `"@web": {mirrors: [{name: $CLIENT, prefix: $P/pub, dir: /srv/$CLIENT}]}`),
		inEnd:  sees("web", "services show", prints("/srv/$CLIENT"))},
	{of: "services edit", line: "services edit --admin-key $ADMIN", promise: "the hosts of the group get the file in force, with the edit",
		inEnd: sees("web", "services show", prints("@web", "# edited"))},
	{of: "plan", line: "plan $D/deploy", promise: "the prefix has the files and nothing else", before: inTurn(inputFiles, deploysInput), refused: true},
	{of: "apply", line: "apply $D/deploy --timeout 3s", promise: "all readers have the files and nothing else", remote: true,
		before: inTurn(inputFiles, deploysInput), effect: onlyInput},
	{of: "save", line: "save $D/first.yaml", promise: "the repository has the policy and the services", atOnce: makes("first.yaml", "policy.txt", "services.yaml")},
	{of: "services show", line: "services show", promise: "it prints the last file", atOnce: prints("@web")},

	// The policy.
	{of: "acl show", line: "acl show", promise: "it prints the policy", atOnce: prints("identity depot $DEPOT")},
	{of: "acl log", line: "acl log", promise: "it lists the policy in force", atOnce: prints("in force")},
	{of: "acl can", line: "acl can web read $P/pub/a", promise: "that host may read the path", atOnce: exits("web", "get $P/pub/a", cli.ExitOK)},
	{of: "acl can", line: "acl can web read $P/sec/b", promise: "that host may read the path", refused: true},
	{of: "acl check", line: "acl check $D/policy", promise: "the tests in the file hold", before: editsPolicy("depot peer", "depot peer\ntest allow web read /t"), refused: true},
	{of: "acl import-replds", line: "acl import-replds $D/list", promise: "it prints a policy", before: writes("list", "web1 /certs r\n"), atOnce: prints("syncagent-policy", "web1 /certs r")},
	{of: "acl pending", line: "acl pending -o json", promise: "it lists only hosts that wait", atOnce: lacks("name")},
	{of: "acl diff", line: "acl diff $D/policy", promise: "it tells that a value would be lost", client: true, before: dropsClient, atOnce: tellsOfLoss},
	{of: "acl apply", line: "acl apply $D/policy -y --admin-key $ADMIN", promise: "no value is lost", client: true, before: dropsClient, refused: true},
	{of: "acl apply", line: "acl apply $D/policy -y --keep --admin-key $ADMIN", promise: "all hosts get the policy, and no value is lost", client: true,
		remote: true, before: dropsClient, effect: unchanged, atOnce: all(policyHasLeft, namesWhoLacksPolicy), inEnd: clientIsOut},
	{of: "acl edit", line: "acl edit --admin-key $ADMIN", promise: "all hosts get the policy in force, with the edit",
		effect: unchanged, atOnce: namesWhoLacksPolicy, inEnd: sees("depot", "acl show", prints("identity depot $DEPOT", "# edited"))},
	{of: "acl revert", line: "acl revert $SERIAL -y --admin-key $ADMIN", promise: "all hosts get the earlier rules", before: grantsWeb, remote: true,
		effect: unchanged, atOnce: all(policyHasLeft, namesWhoLacksPolicy), inEnd: exits("depot", "acl can web write $P", cli.ExitDenied)},
	{of: "acl admit", line: "acl admit @$D/line --group @clients --admin-key $ADMIN", promise: "all hosts know the key", before: newIdentity,
		inEnd: sees("depot", "acl show", prints("identity $CLIENT"))},
	{of: "acl retire", line: "acl retire $CLIENT -y --admin-key $ADMIN", promise: "the key is out on all hosts, and its values stay", client: true, remote: true,
		atOnce: policyHasLeft, inEnd: clientIsOut},
	{of: "acl revoke", line: "acl revoke $CLIENT --drop -y --admin-key $ADMIN", promise: "another host knows, and all hosts void the values of the key", client: true, remote: true,
		effect: values{"sec/signed": ""}, atOnce: all(policyHasLeft, namesWhoLacksPolicy)},
	{of: "acl invite", line: "acl invite @clients --admin-key $ADMIN", promise: "all hosts know the invitation", inEnd: sees("depot", "acl invite", prints("@clients"))},
	{of: "acl handover", line: "acl handover $ADMIN $D/new.key $D/safe.key --admin-key $ADMIN --admin-key $D/new.key", promise: "all hosts trust the new key",
		remote: true, before: newAdminKeys, atOnce: policyHasLeft, inEnd: sees("depot", "acl handover -o json", prints("$ID"))},

	// Looking at hosts.
	{of: "status", line: "status -o json", promise: "it tells of values that the host lacks", atOnce: admitsGaps},
	{of: "hosts", line: "hosts -o json --timeout 1s", promise: "it lists all hosts", atOnce: prints(`"depot"`, `"web"`, `"subject`)},
	{of: "hosts", line: "hosts $P --timeout 1s -o json", promise: "all readers have the newest versions", remote: true, atOnce: allHaveNewest},
	{of: "hosts", line: "hosts $P/sec/b --timeout 1s -o json", promise: "all readers have the newest version", remote: true, atOnce: allHaveNewest},
	{of: "peers", line: "peers -o json", promise: "it lists the other hosts", atOnce: prints("$DEPOT")},
	{of: "doctor", line: "doctor depot --timeout 2s", promise: "both hosts show the same", remote: true, atOnce: sameAsDepot},
	{of: "id", line: "id", promise: "it prints the identity that the policy has", atOnce: prints("$SUBJECT")},

	// Setting up.
	{of: "init", line: "init --dir $D/new --name other --listen /ip4/127.0.0.1/tcp/7424", promise: "a new network has its files",
		atOnce: makes("new/syncagent.yaml", "new/identity.key", "new/admin.key")},
	{of: "init", line: initsFleet, promise: "a fleet has its files, and an earlier one keeps them", atOnce: makesOnce("fleet/syncagent.yaml", "fleet/admin.key")},
	{of: "token", line: "token --admin-key $ADMIN", promise: "a host can join with it", atOnce: joinsWithOutput},
	{of: "join", line: "join $TOKEN --dir $D/new --name other --listen /ip4/127.0.0.1/tcp/7424", promise: "a new host has its files", before: newToken,
		atOnce: makes("new/syncagent.yaml", "new/identity.key")},
	{of: "id new", line: "id new other --out $D/key", promise: "the file has a new key", atOnce: all(makes("key"), onlyOnce)},
	{of: "cert ca", line: "cert ca --dir $D", promise: "the files have a new authority", atOnce: all(makes("ca.crt", "ca.key"), onlyOnce)},
	{of: "cert server", line: "cert server localhost --dir $D", promise: "the files have a new certificate", atOnce: all(makes("server.crt", "server.key"), onlyOnce)},
	{of: "cert client", line: "cert client app --dir $D", promise: "the files have a new certificate", before: runs("cert ca --dir $D"),
		atOnce: all(makes("app.crt", "app.key"), onlyOnce)},
	{of: "config check", line: "config check --config $D/wrong.yaml", promise: "the file has no error", before: writes("wrong.yaml", "no_such_key: x"), refused: true},
	{of: "config client", line: "config client $D/client.yaml", promise: "the file names servers, which a socket is not", refused: true},
	{of: "config prepare", line: "config prepare --config $D/bare.yaml", promise: "the host has a network or an identity", before: writes("bare.yaml", "name: x"), refused: true},
	{of: "config prepare", line: "config prepare --config $D/fleet/syncagent.yaml", promise: "an invited host has an identity, and keeps an earlier one",
		before: runs(initsFleet), atOnce: makesOnce("fleet/identity.key")},
	{of: "config schema", line: "config schema", promise: "it prints the schema", atOnce: prints("data_dir")},
	{of: "config show", line: "config show", promise: "it prints the settings", atOnce: prints("data_dir")},
	{of: "reload", line: "reload", promise: "no value changes", effect: unchanged},
	{of: "playground", line: "playground", promise: "its agents and files are gone", runner: inProcess, atOnce: removesWhatItNames},
	{of: "completion", line: "completion bash", promise: "it prints a script", atOnce: prints("complete ")},
	{of: "manpage", line: "manpage $D", promise: "the directory has the pages", atOnce: makes("syncagent.1", "syncagent-put.1")},
	{of: "version", line: "version", promise: "it prints the version", atOnce: prints("syncagent")},

	// The API. A row has a command line where the request needs a signature or a policy text.
	{of: "KV.Put", request: `{"path":"$P/sec/b",` + changedJSON + `}`, promise: "all readers get the value", effect: changed},
	{of: "KV.Put", request: `{"path":"$P/sec/new","if_absent":true,` + changedJSON + `}`, promise: "there was no value", refused: true},
	{of: "KV.Upload", request: `{"put":{"path":"$P/sec/b"},"data":"Y2hhbmdlZA=="}`, promise: "all readers get the value", effect: changed},
	{of: "KV.Upload", request: `{"put":{"path":"$P/sec/new","if_absent":true},"data":"Y2hhbmdlZA=="}`, promise: "there was no value", refused: true},
	{of: "KV.Delete", request: `{"path":"$P/sec/new"}`, promise: "no host shows the value", effect: removed, always: firstOnly(notFoundIsTrue)},
	{of: "KV.Delete", request: `{"path":"$P/sec/new","allow_missing":true}`, promise: "no host shows the value", effect: removed},
	{of: "KV.Batch", request: `{"ops":[{"put":{"path":"$P/sec/b",` + changedJSON + `}},{"delete":{"path":"$P/sec/new"}}]}`,
		promise: "all readers get both changes", effect: changed.with(removed)},
	{of: "KV.Restore", request: `{"path":"$P/sec/b","version":"$OLD"}`, promise: "all readers get that value", effect: values{"sec/b": firstRound["sec/b"]}},
	{of: "KV.Clock", line: "put $P/sec/new changed --key $KEY", promise: "a write with that time wins", client: true, effect: values{"sec/new": "changed"}},
	{of: "KV.Relay", line: "put $P/sec/b changed --key $KEY --if-version $NEW", promise: "all readers get the value", client: true, effect: changed},
	{of: "Writes.Many", request: `{"writes":[{"ops":[{"put":{"path":"$P/sec/b","mode":384,` + changedJSON + `}}]},{"ops":[{"put":{"path":"$P/sec/new","if_absent":true}}]}]}`,
		promise: "each write is made or refused as if it came alone", effect: changed},
	{of: "KV.Wait", request: `{"path":"$P/sec/b","version":"$VERSION","agents":2,"timeout":"1s"}`, promise: "two hosts have the write if it says done",
		before: putsChanged, prepared: changed, atOnce: ifDone(depotHasIt)},
	{of: "KV.Get", request: `{"path":"$P/sec/new"}`, promise: "it gives the value", atOnce: gives(secondRound["sec/new"]), always: notFoundIsTrue},
	{of: "KV.Download", request: `{"path":"$P/sec/new"}`, promise: "it gives the value", atOnce: gives(secondRound["sec/new"]), always: notFoundIsTrue},
	{of: "KV.List", request: `{"prefix":"$P","values":true}`, promise: "it lists all that the host may read", atOnce: shows("")},
	{of: "KV.Count", request: `{"prefix":"$P"}`, promise: "it counts all that the host may read", atOnce: counts},
	{of: "KV.Watch", request: `{"prefixes":["$P"],"values":true}`, promise: "it gives all that the host may read", atOnce: watches},
	{of: "KV.History", request: `{"path":"$P/sec/b"}`, promise: "it lists the newest version", atOnce: prints("$NEW")},
	{of: "KV.Known", request: `{"versions":[{"path":"$P/sec/new","version":"$OLD"}]}`, promise: "it reports no delete of a value that exists", atOnce: lacks("deleted")},
	{of: "KV.Rollout", request: `{"path":"$P/pub/a","timeout":"1s"}`, promise: "it lists the readers", atOnce: prints(`"depot"`, `"web"`)},
	{of: "Agent.Status", request: `{}`, promise: "it tells of values that the host lacks", atOnce: admitsGaps},
	{of: "Agent.Peers", request: `{}`, promise: "it lists the other hosts", atOnce: prints("$DEPOT")},
	{of: "Agent.ID", request: `{}`, promise: "it gives the identity that the policy has", atOnce: prints("$SUBJECT")},
	{of: "Agent.Compare", line: "doctor depot --timeout 2s", promise: "both hosts show the same", remote: true, atOnce: sameAsDepot},
	{of: "Agent.Reload", request: `{}`, promise: "no value changes", effect: unchanged},
	{of: "Agent.Scrub", request: `{}`, promise: "no value changes", effect: unchanged},
	{of: "Agent.ResetClock", request: `{}`, promise: "no value changes if the clock was right", effect: unchanged},
	{of: "Agent.Backup", request: `{}`, promise: "the backup has all that the host may read, and the answer tells of the rest", atOnce: admitsGaps},
	{of: "Agent.ConfirmMirror", request: `{"name":"$CLIENT"}`, promise: "the mirror held something", before: mirrorsOn("subject", "$P"), refused: true},
	{of: "Mirrors.ResetMirror", request: `{"name":"$CLIENT"}`, promise: "the new directory gets all that the host may read", before: haltsMirror,
		inEnd: mirrorComesTo("subject", "")},
	{of: "Mirrors.ReportMirror", request: `{"id":"$CLIENT","revision":8,"mirror":{"name":"$CLIENT","prefix":"$P","dir":"$D/out","mode":"pull","state":"ok"}}`,
		promise: "status lists the mirror", atOnce: sees("subject", "status -o json", prints("$D/out"))},
	{of: "Storage.Compact", request: `{}`, promise: "no value changes", effect: unchanged},
	{of: "Changes.Log", request: `{"prefix":"$P/pub"}`, promise: "no value changes", effect: unchanged},
	{of: "Erasures.Plan", request: `{"path":"$P/sec/b"}`, promise: "it erases nothing", effect: unchanged, atOnce: notErased},
	{of: "Erasures.Publish", line: erasesOld, promise: "all hosts erase the old version", remote: true, inEnd: oldIsErased},
	{of: "Erasures.Confirm", line: erasesOld, promise: "a host that confirms lacks the old version", remote: true, atOnce: oldIsErased},
	{of: "Erasures.Orders", request: `{}`, promise: "it names no path", atOnce: namesNoPath},
	{of: "Work.Progress", request: `{}`, promise: "it reports only work that runs", atOnce: lacks("doing")},
	{of: "Fleet.Hosts", request: `{"timeout":"1s"}`, promise: "it lists all hosts", atOnce: prints(`"depot"`, `"web"`, `"subject`)},
	{of: "Fleet.Waiting", request: `{}`, promise: "it lists only hosts that wait", atOnce: lacks("name")},
	{of: "Policy.Show", request: `{}`, promise: "it gives the policy in force", atOnce: hasPolicyHash},
	{of: "Policy.Log", request: `{}`, promise: "it lists the policy in force", atOnce: hasPolicyHash},
	{of: "Policy.Apply", line: "acl admit @$D/line --group @clients --admin-key $ADMIN", promise: "all hosts get the policy", before: newIdentity,
		inEnd: sees("depot", "acl show", prints("identity $CLIENT"))},
	{of: "Policy.Preview", line: "acl diff $D/policy", promise: "it tells that a value would be lost", client: true, before: dropsClient, atOnce: tellsOfLoss},
	{of: "Policy.Written", line: "acl revoke $CLIENT --since 30d", promise: "it lists all that the key wrote", client: true, atOnce: prints("$SIGNED")},

	// These hosts have no registrations; registrations.txtar has the rest.
	{of: "registrations pause", line: "registrations pause web", promise: "the host has that registration", refused: true},
	{of: "registrations resume", line: "registrations resume web", promise: "the host has that registration", refused: true},
	{of: "Registrations.Pause", request: `{"names":["web"]}`, promise: "the host has that registration", refused: true},
	{of: "Registrations.Resume", request: `{"names":["web"]}`, promise: "the host has that registration", refused: true},
	{of: "Registrations.Declare", request: `{"entries":[{"name":"web","path":"$P/sec/b","text":"changed"}]}`, promise: "each host has a path of its own", refused: true},
	{of: "Registrations.Beat", request: `{"name":"web"}`, promise: "it writes nothing that was not declared", effect: unchanged},
	{of: "Registrations.AwaitResume", request: `{"name":"web"}`, promise: "it writes nothing", effect: unchanged},

	// These change how the host stands to the others, so they come last.
	{of: "agent", line: "agent", promise: "it has stopped as it was told to, and all readers get what it has taken", runner: asAgent, effect: changed},
	{of: "peers pause", line: "peers pause", promise: "the host has no connection", atOnce: isAlone, after: resumes},
	{of: "Agent.PausePeers", request: `{}`, promise: "the host has no connection", atOnce: isAlone, after: resumes},
	{of: "peers resume", line: "peers resume", promise: "the host connects again", before: runs("peers pause"), atOnce: reconnects},
	{of: "Agent.ResumePeers", request: `{}`, promise: "the host connects again", before: runs("peers pause"), atOnce: reconnects},
	{of: "leave", line: "leave --timeout 2s", promise: "hosts that stay have its values and its policy", remote: true,
		before: putsChanged, prepared: changed, atOnce: all(depotHasIt, policyHasLeft)},
	// Only this host has the delete that follows the next row, so the rows in which leave succeeds come first.
	{of: "put", line: "put /private/$CLIENT v --mode default --wait 2 --timeout 3s", promise: "two hosts have the value", refused: true, after: runs("batch $D/undo"),
		before: writes("undo", `{"op":"delete","path":"/private/$CLIENT"}`)},
	{of: "leave", line: "leave --timeout 2s", promise: "no value goes with the host", before: runs("put /private/$CLIENT v --mode default"), refused: true},
	{of: "Membership.Leave", request: `{"timeout":"2s"}`, promise: "no value goes with the host", before: runs("put /private/$CLIENT v --mode default"), refused: true},

	// The units of the host.
	{of: "services", line: "services -o json", promise: "it lists the units of this host", systemd: true, before: hasService,
		atOnce: prints("syncagent-mirror@$CLIENT", `"active"`)},
	{of: "services remove", line: "services remove $CLIENT", promise: "the unit is gone, and its files stay", systemd: true, before: hasService,
		atOnce: all(unitRuns("syncagent-mirror@$CLIENT", false), serviceFileStays)},
	{of: "services convert", line: "services convert", promise: "the units run on", systemd: true,
		before: hasService, atOnce: serviceStays},
	{of: "services enable", line: "services enable", promise: "this host follows the services of its groups, and keeps its own", systemd: true,
		before: hasService, atOnce: all(unitRuns(followerUnit, true), serviceStays)},
	{of: "services follow", line: "services follow", promise: "it has stopped as it was told to, and the units run on", systemd: true, runner: untilItWatches,
		before: inTurn(hasService, runs("services enable")), atOnce: serviceStays},
	{of: "services disable", line: "services disable", promise: "this host no longer follows them, and the units run on", systemd: true,
		before: inTurn(hasService, runs("services enable")), atOnce: all(unitRuns(followerUnit, false), serviceStays)},
}

// Checks and steps of single rows.

func putsChanged(tr *trial) {
	tr.notes["VERSION"] = decode[struct{ Version string }](tr.t, tr.must(tr.subject, "put $P/sec/b changed --mode 0600 -o json"))[0].Version
}

// backdates makes a file older than all values.
func backdates(name string) step {
	return func(tr *trial) {
		long := time.Now().AddDate(-1, 0, 0)
		must(tr.t, os.Chtimes(tr.file(name), long, long))
	}
}

// editsBeforeTheDepot has a mirror publish a file, edits the file, and then writes its path on the depot, or on the subject if the two are cut off.
func editsBeforeTheDepot(tr *trial) {
	tr.write("in/sec/own", "first")
	backdates("in/sec/own")(tr)
	tr.on(tr.subject, tr.line) // it fails where values are awaited
	tr.write("in/sec/own", "edited")
	must(tr.t, os.Chtimes(tr.file("in/sec/own"), time.Now(), time.Now()))
	time.Sleep(time.Second)
	writer := tr.depot
	if tr.cutOff || tr.awaits {
		writer = tr.subject
	}
	tr.must(writer, "put $P/sec/own later --mode 0600")
	time.Sleep(5 * time.Second)
	if tr.awaits { // the mirror fails for the other paths, and rightly brings this file up to date
		tr.on(tr.subject, tr.line)
	}
}

// addsTemplate configures a template on the subject, whose file already has the value of sec/new.
func addsTemplate(text string) step {
	return func(tr *trial) {
		writes("template", text, "out", secondRound["sec/new"])(tr)
		config, err := os.ReadFile(tr.subject.config())
		must(tr.t, err)
		tr.notes["CONFIG"] = string(config)
		entry := tr.expand("\ntemplates: [{name: $CLIENT, source: $D/template, destination: $D/out}]\n")
		must(tr.t, os.WriteFile(tr.subject.config(), append(config, entry...), 0o600))
	}
}

func dropsTemplate(tr *trial) {
	must(tr.t, os.WriteFile(tr.subject.config(), []byte(tr.notes["CONFIG"]), 0o600))
	tr.must(tr.subject, "reload")
}

// keepsNewValue checks that the file out has the value of sec/new, if the subject may read that.
func keepsNewValue(tr *trial, r result) error {
	if !tr.readable("sec/new") {
		return nil
	}
	time.Sleep(5 * time.Second) // the agent waits a while for values
	return inFiles("out", prints(secondRound["sec/new"]))(tr, r)
}

func newIdentity(tr *trial) {
	tr.notes["ID"] = decode[identity](tr.t, tr.must(tr.subject, "id new $CLIENT --out $D/new.key -o json"))[0].Key
	tr.write("line", "identity $CLIENT $ID\n")
}

func newAdminKeys(tr *trial) {
	newIdentity(tr)
	tr.must(tr.subject, "id new --out $D/safe.key")
}

func newToken(tr *trial) { tr.notes["TOKEN"] = tr.must(tr.subject, "token --admin-key $ADMIN").stdout }

// grantsWeb notes the serial of the policy, and changes the policy.
func grantsWeb(tr *trial) {
	tr.notes["SERIAL"] = fmt.Sprint(tr.subject.status().Serial)
	editsPolicy("depot peer", "depot peer\nweb $P write")(tr)
	tr.must(tr.subject, "acl apply $D/policy --drop --admin-key $ADMIN") // a new host cannot tell that nothing is lost
}

// beginsRollout leaves a rollout after its first step. The depot begins it, if the subject can learn of that.
func beginsRollout(tr *trial) {
	inTurn(writes("in/a", "changed"), mirrorsOn("web", "$P/pub"))(tr)
	driver := tr.depot
	if tr.cutOff || tr.awaits {
		driver = tr.subject
	}
	tr.interrupted(driver, "rollout start $P/pub --from $D/in --hold 2s --steps web,all")
	time.Sleep(time.Second)
}

// haltsMirror replaces the directory of a mirror on the subject.
func haltsMirror(tr *trial) {
	mirrorsOn("subject", "$P")(tr)
	if tr.reads == "none" || tr.isNew { // it has no files
		return
	}
	must(tr.t, os.Rename(tr.mirrorDir(tr.subject), tr.file("replaced")))
	must(tr.t, os.Mkdir(tr.mirrorDir(tr.subject), 0o700))
	must(tr.t, os.WriteFile(tr.mirrorDir(tr.subject)+"/foreign", nil, 0o600))
	tr.until(func() string {
		halted := func(a alarm) bool { return a.Code == "mirror-halted" && strings.Contains(a.Message, tr.name) }
		if !slices.ContainsFunc(tr.subject.status().Alarms, halted) {
			return "the mirror has not halted"
		}
		return ""
	})
}

func listsWrites(tr *trial, r result) error {
	if tr.compacted { // the first round has left the history
		return prints("$NEW")(tr, r)
	}
	return prints("$OLD", "$NEW")(tr, r)
}

func listsChange(tr *trial, r result) error {
	if strings.Contains(r.stderr, "may be left out") {
		return nil
	}
	return prints(strings.Split(tr.expand("$NEW"), "-")[1])(tr, r)
}

func checkTellsOfGaps(tr *trial, _ result) error {
	r := tr.on(tr.depot, "restore-backup --dry-run $D/backup")
	fails, warns := r.code != cli.ExitOK, strings.Contains(r.stderr, "warning")
	lacksValues := tr.awaits || tr.isNew
	if fails != lacksValues || warns != (lacksValues || tr.reads != "all") {
		return errors.New(r.String())
	}
	return nil
}

func joinsWithOutput(tr *trial, r result) error {
	return exits("subject", "join "+r.stdout+" --dir $D/new --name other --listen /ip4/127.0.0.1/tcp/7424", cli.ExitOK)(tr, r)
}

var deploysInput = writes("deploy", "name: $CLIENT\ndirectories: [{dir: in, prefix: $P}]")
