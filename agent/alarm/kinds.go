package alarm

import (
	"syncagent/agent/certs"
	"syncagent/agent/server/listen"
	"syncagent/p2p"
)

// Codes that more than one package names. Those of Kinds that are raised in one place are written there.
const (
	CodeNoPolicy    = "no-policy"
	CodeNoMember    = "no-member"
	CodeBadPolicy   = "bad-policy"
	CodeEntryLost   = "entry-lost"
	CodeUndelivered = "value-undelivered"
	CodeBusy        = "api-busy"
	CodeClosed      = p2p.AlarmClosed
)

// Kind is a code that alarms can have. Codes are stable: programs of others look for them.
type Kind struct {
	Code    string
	Means   string
	Hint    string // what to do
	Restart bool   // it stays until the agent is started again: it reports something that happened; others end by themselves
}

// Kinds are all codes that there are. docs/operations.md lists them with their meaning.
var Kinds = []Kind{
	{CodeNoPolicy, "this host has no policy yet: nothing can be read or written",
		"on the host with the admin key: syncagent acl admit NAME; " +
			"after a change of `admins`: syncagent acl log, then acl revert SERIAL --admin-key FILE", false},
	{CodeNoMember, "the policy in force does not let this host replicate",
		"if that is a mistake: syncagent acl admit NAME on the host with the admin key; if its key was revoked, join again with a new identity (`--dir`)", false},
	{CodeBadPolicy, "the policy file beside the configuration is invalid", "syncagent acl check, then syncagent acl apply", false},
	{"policy-twins", "the policy was changed in two places at once, and the one in force lacks the changes of the other",
		"syncagent acl log lists the missing changes; add those that you want to the output of syncagent acl show, then syncagent acl apply FILE --merge", false},
	{"rival-handover", "the same admin keys have handed the network over twice, to different keys; one of the two may be a thief's",
		"on every host: write the right keys into `admins`, and restart the agent; syncagent acl handover, without arguments, shows whom each host trusts", true},
	{"revocation-lost", "a change of the admin keys has voided a policy that was not merged, so hosts that it revoked or retired are members again, and versions that it kept are void",
		"on this host, syncagent acl log lists its lines; repeat them with syncagent acl revoke or acl retire; if they are a thief's, apply the output of syncagent acl show with --merge", false},
	{codePolicyDiffers, "a connected peer has had another policy for more than 30 seconds",
		"one of the two hosts rejects the other's policy: compare `admins` in their configurations, and look for \"policy from a peer not taken\" in their logs", false},
	{p2p.AlarmRefused, "other hosts refuse this one, although it showed them its policy: they run an older version, or do not know the admin who signed it",
		"on the host that refuses: syncagent join TOKEN --peer HOST:PORT, with the token that syncagent token prints here, and an address of this host; compare `admins` in both configurations", false},
	{p2p.AlarmUnproven, "this host is connected only to hosts that it cannot take for members, so it gets no values; they may be invited hosts that run an older version",
		"name another member: syncagent join TOKEN --peer HOST:PORT, then syncagent reload; or install this version on that host", false},
	{p2p.AlarmInvitation, "other hosts reject the invitation of this host; the message says why",
		"do what the message says; or, on the host with the admin key, admit this host: syncagent acl admit NAME, as syncagent acl pending lists it; or make a new invitation: syncagent acl invite @GROUP; then here: syncagent join @FILE, and restart the agent", false},
	{p2p.AlarmClosed, "a part of the configuration cannot work on this host, so it is disabled; everything else runs",
		"correct what the message names; the part then starts without a restart (except after a change of `api.socket_mode`)", false},
	{"bad-reload", "the configuration has an error; the old settings stay in force",
		"correct what the message names, then run syncagent reload; syncagent config check lists all errors", false},
	{listen.AlarmTLSFiles, "the new TLS files of the API are invalid or cannot be read; the old ones stay in use",
		"replace them (syncagent cert server --renew --dir DIR); valid files are used without a restart", false},
	{listen.AlarmTLSExpiry, "a certificate of the API over TLS expires within two weeks, or has expired",
		"make a new one (syncagent cert server --renew --dir DIR; for `client_ca`: syncagent cert ca); the agent uses it without a restart", false},
	{certs.AlarmEnds, "a certificate in files of this host has expired or expires soon: within two weeks, or in the last quarter of a lifetime below 56 days",
		"find out why it was not renewed: `syncagent history PATH` names the host that wrote it, and the ACME client there has a log", false},
	{certs.AlarmFaulty, "servers cannot use a certificate in files of this host: it or its key is damaged or was replaced by something else, the two do not match, or its chain is broken",
		"import the certificate and its key again, in one write: syncagent import DIR PREFIX", false},
	{certs.AlarmNames, "a certificate in files of this host was replaced by one that lacks some of its names; the alarm lasts for three days",
		"put the right certificate and its key back: `syncagent history PATH` shows when and by whom they were replaced. To accept the new one, put it once more", false},
	{"paused", "all connections to peers are closed, and no new ones are made", "syncagent peers resume", false},
	{codeIsolated, "this host has reached no other member for five minutes: it reads, writes and mirrors with what it has",
		"syncagent doctor there names the addresses that do not answer; if the other hosts are gone for good: syncagent acl retire NAME", false},
	{codeSyncStalled, "this host lacks blocks or values, and nothing of them has arrived for 30 seconds",
		"syncagent hosts shows whether the host that has them is away; syncagent doctor on this host finds a network that drops large packets", false},
	{"old-version", "the policy requires a block format that this version does not support: this host writes nothing",
		"install the version of syncagent that the other hosts run", false},
	{"disk-full", "less than store.min_free is left: the agent refuses writes and data from other agents", "free space on the disk of data_dir, or lower store.min_free", false},
	{"not-stored", "the disk of data_dir refused a write: large values do not arrive, and writes may wait or fail",
		"fix what the message names: check free space and inodes (df -h, df -i), quotas, and the permissions of data_dir. The agent tries again", false},
	{codeDiskHangs, "the disk of data_dir has not finished a write for more than ten seconds: writes wait, and only data in memory can be read",
		"check the disk and the kernel's log (dmesg); writes continue when the disk answers", false},
	{codeClock, "the clock of this host or of its agent differs from that of other hosts by more than five minutes: writes are refused, unless the message says that they continue",
		"fix the time service of this host; if the agent's clock is still ahead afterwards, run syncagent doctor --reset-clock", false},
	{codeCorrupt, "stored data no longer matches its hash",
		"check the disk. If the message says \"fetched again\", the repair is automatic; restart the agent later to clear the alarm. " +
			"Otherwise restart it now: it rebuilds its store", true},
	{"value-lost", "a value, or a part of it, is damaged or missing here, and no other agent has sent it: the value cannot be read",
		"start a host that may still have it, write or delete the value again, or export it from a backup (syncagent export --backup)", false},
	{"store-damaged", "the store was damaged, and was rebuilt from all that is intact; the message says what was lost",
		"check the disk, and what the message names. The old store may hold the only copy of something: docs/recovery.md says when it is no longer needed", true},
	{"value-orphaned", "this host shows values that the host which published them has dropped, so new hosts do not get them: " +
		"they were deleted while this host was away, or a revoked key withdrew or replaced them",
		"write the values that you need again, and delete the others; unless a revocation caused this, they go after a week", false},
	{CodeUndelivered, "this host has lost the right to read some values, and no remaining reader has confirmed a copy: it keeps them hidden, and erases them seven days after the policy came",
		"start a host that may read them (syncagent hosts shows which are away), or let another host read them; it fetches them from this one", false},
	{CodeEntryLost, "no host that answers has the newest value of a path, so this host stopped waiting for it: the path shows an older value or none. It is reported once: a restart ends the alarm",
		"write the value again, start a host that may still have it, or export it from a backup (syncagent export --backup)", false},
	{"diverged", "a peer has different data, and nothing explains it: a disk is damaged, or the program has a bug",
		"run syncagent doctor PEER on both hosts, and syncagent doctor; report the bug with what they print", false},
	{"invalid-data", "another host sent data that a working agent never sends",
		"check the host that the message names: it may be damaged or compromised", true},
	{"fork", "an agent signed two blocks with the same number: its store was rolled back, or two hosts use its identity",
		"check the host that the message names; nothing is lost: both blocks count", true},
	{p2p.AlarmCopied, "this host is a copy, and has seen its original run with the same identity: it stays disconnected",
		"if this host replaces the other one, stop the agent there and run syncagent peers resume here; otherwise give it a new identity, or a test copy its own network: see /usr/share/doc/syncagent/docs/recovery.md", false},
	{"identity-reused", "another agent has a block of this agent that is missing in this store: the store was rolled back, or two hosts use this identity",
		"if the disk of this host was restored, restart the agent: it has its writes back from the others; if two hosts use the identity, stop one, remove its identity.key, and run syncagent join there again", true},
	{CodeBusy, "callers hold all requests or watches that the limits allow, so further ones are refused; only `syncagent status` on that host shows this",
		"stop the program of the caller that the message names, or raise the limit", false},
	{"trigger-files", "a file in triggers_dir is invalid or cannot be read; the other triggers run", "correct the files that the message names; the agent then reads them again", false},
	{"trigger-failed", "a command that runs after a change failed; it is repeated at growing intervals, as often as `retries` allows",
		"syncagent status on that host shows the end of its output", false},
	{"mirror-halted", "the directory of a mirror was removed, emptied or replaced: nothing is written or removed",
		"restore the directory; if it moved, set `dir` to the one in the message; to accept it as it is: syncagent mirror reset NAME", false},
	{"mirror-held", "files stay as they are until you repair or confirm the change: it would remove more than max_delete allows at once, the policy no longer lets this host read them, or another host stopped a change that spreads in waves",
		"repair it: write a better value (syncagent hosts PATH names the file and the host), put back what was deleted, or restore the read right (syncagent acl revert SERIAL); only if the change is right: syncagent mirror confirm NAME (--all-hosts: on every host)", false},
	{"mirror-paused", "a mirror is paused in the configuration, and changes nothing", "to continue: remove `paused` and run syncagent reload", false},
	{"mirror-incomplete", "some paths cannot be written in the directory of a mirror, or a template cannot be rendered; all other files are in place",
		"fix the first problem, which the message names (a full disk, a read-only part, a directory in the way, a value that a template needs); if a check refused the change, syncagent status there shows its output. The agent tries again", false},
	{"mirror-unchecked", "the new files of a mirror or template could not be shown to its check, which ran on the old ones: --wait fails, and waves do not count this host",
		"set `check_in_place: true` (--check-in-place), or let the check read the files in $SYNCAGENT_STAGED", false},
	{"services", "this host does not run all services of its groups, or cannot verify them: --wait fails, and waves do not count this host",
		"fix what the message names; to give up a service that was made by hand: syncagent services remove NAME", false},
	{"mirror-gone", "a service that keeps files of this host (syncagent mirror or render --follow) no longer runs",
		"start it again (systemctl enable --now syncagent-mirror@NAME); if it was removed on purpose: syncagent mirror confirm NAME", false},
	{"mirror-stalled", "a mirror or template has made no progress for 30 seconds, without an error: its files may be old",
		"check the file system of its directory, and of the files that it reads (findmnt, dmesg); it continues when that answers", false},
	{"mirror-cut-off", "a template keeps values in a list after their expiry, because this host has heard from fewer than half of its members since: they may still be renewed",
		"syncagent doctor there names the hosts that do not answer; if the values are really gone: syncagent mirror confirm NAME; if the hosts are gone for good: syncagent acl retire NAME", false},
	{"mirror-overdue", "a change has waited ten minutes longer than the settings of its mirror or template explain, or nobody has continued a rollout for ten minutes",
		"for a change, syncagent hosts PREFIX shows where it stands on each host; for a rollout: syncagent rollout continue PREFIX, or syncagent rollout stop PREFIX", false},
	{"mirror-failing", "a mirror has failed and tries again", "run syncagent doctor there: if the agent may not write to the directory, it prints what to type; otherwise fix what the message says", false},
}

func hintOf(code string) string {
	for _, k := range Kinds {
		if k.Code == code {
			return k.Hint
		}
	}
	return ""
}
