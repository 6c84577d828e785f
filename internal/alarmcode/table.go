package alarmcode

// The urgencies. An alarm without one can wait for the next working day.
var (
	refusesWrites = Urgency{Pages: true, Text: "now: the host refuses writes"}
	filesNeeded   = Urgency{Pages: true, Text: "now, if an application on that host needs the new files"}
	readsAgain    = Urgency{Pages: true, Text: "now: a revoked or retired host can read again"}
	lastDay       = Urgency{Pages: true, Text: "now, if the certificate has less than a day left"}
	maybeStolen   = Urgency{Pages: true, Text: "now, if a host may have been stolen or copied: [revoke its key](runbooks.md#a-host-is-stolen)"}
	unusable      = Urgency{Text: "today: the host cannot read or write. A new host has this alarm until it is admitted"}
	oldFiles      = Urgency{Text: "today: the host works with old files, and a renewal may be stuck"}
	checkDisk     = Urgency{Text: "today: check the disk of that host. The host fetches what it can from the others"}
	willStall     = Urgency{Text: "today: if merges keep failing, writes on that host will stall"}
	lastCopy      = Urgency{Text: "today: start a host that may read the values. After seven days, this host erases what may be the last copy"}
)

// The codes of all alarms, in the order of the manual.
var (
	NoPolicy = define(Kind{
		Code: "no-policy", Urgency: unusable,
		Means: "this host has no policy yet: nothing can be read or written",
		Hint: "with the admin key: syncagent acl admit NAME; after a change of `admins`: syncagent acl log, then acl " +
			"revert SERIAL --admin-key FILE",
		ByCause: map[string]string{
			CauseUnreached: "this host has to reach a member: check the agents and firewalls at the bootstrap addresses; syncagent doctor tries them",
		},
	})
	NoMember = define(Kind{
		Code:   "no-member",
		Means:  "the current policy does not allow this host to replicate",
		Detail: "Possible causes: its key was revoked or retired, or the policy does not list it",
		Hint: "if that is a mistake: syncagent acl admit NAME, with the admin key; if its key was revoked, join again with " +
			"a new identity (`--dir`)",
		ByCause: map[string]string{
			CauseRevoked: "a revoked key never counts again: join with a new identity, in another directory (syncagent join TOKEN " +
				"--dir DIR)",
			CauseRetired: "if that is a mistake, remove its `retired` line from the policy, and run syncagent acl apply FILE --drop; or set " +
				"this host up again with a new key, and run syncagent acl admit NAME --replace",
			CauseUnlisted: "if that is a mistake: syncagent acl admit NAME, with the admin key",
		},
	})
	BadPolicy = define(Kind{
		Code:  "bad-policy",
		Means: "the policy file beside the configuration is invalid",
		Hint:  "syncagent acl check, then syncagent acl apply",
	})
	PolicyTwins = define(Kind{
		Code:  "policy-twins",
		Means: "the policy was changed in two places at once, and the current policy lacks one of the changes",
		Hint: "syncagent acl log lists the missing changes; add those that you want to the output of syncagent acl show, then " +
			"syncagent acl apply FILE --merge",
	})
	RivalHandover = define(Kind{
		Code: "rival-handover", Ends: AtRestart,
		Means:  "the same admin keys have handed the network over twice, to different keys",
		Detail: "One of the handovers may have been made by an attacker",
		Hint: "on every host: write the right keys into `admins`, and restart the agent; syncagent acl handover, without arguments, " +
			"shows whom each host trusts",
	})
	RevocationLost = define(Kind{
		Code: "revocation-lost", Urgency: readsAgain, Spreads: true,
		Means:  "a change of the admin keys has voided a policy that was not merged",
		Detail: "The hosts that this policy revoked or retired are members again, and the versions that it kept are void",
		Hint: "on this host, syncagent acl log lists its lines; repeat them with syncagent acl revoke or acl retire; if they are a " +
			"thief's, apply the output of syncagent acl show with --merge",
	})
	PolicyDiffers = define(Kind{
		Code:  "policy-differs",
		Means: "a connected peer has had a different policy for more than 30 seconds",
		Hint: "one of the two hosts rejects the other's policy: compare `admins` in their configurations, and look for \"policy from a " +
			"peer not taken\" in their logs",
	})
	Refused = define(Kind{
		Code:   "refused",
		Means:  "other hosts refuse this host, although it has sent them its policy",
		Detail: "They may not know the admin key that signed the policy",
		Hint: "on the host that refuses: syncagent join TOKEN --peer HOST:PORT, with the token that syncagent token prints here, and " +
			"an address of this host; compare `admins` in both configurations; upgrade that host if it runs an older version",
	})
	PeerUnknown = define(Kind{
		Code:  "peer-unknown",
		Means: "this host receives no values, because it cannot verify that any connected host is a member",
		Hint: "name another member: syncagent join TOKEN --peer HOST:PORT, then syncagent reload; or upgrade the connected hosts if " +
			"they run an older version",
	})
	PeerTooOld = define(Kind{
		Code:  "peer-too-old",
		Means: "this host refuses to sync with a member, because that runs a release which is too old",
		Hint:  "upgrade syncagent on the host that the message names",
	})
	Invitation = define(Kind{
		Code:  "invitation",
		Means: "other hosts reject the invitation of this host; the message says why",
		Hint: "do what the message says; or admit this host with the admin key: syncagent acl admit NAME, as syncagent " +
			"acl pending lists it; or make a new invitation: syncagent acl invite @GROUP --permanent --until 365d (without " +
			"--permanent for hosts that come and go); put it into the shared file, or run syncagent join @FILE here, and restart the agent",
	})
	PartClosed = define(Kind{
		Code:  "part-closed",
		Means: "a part of the configuration cannot work on this host, so it is disabled; everything else runs",
		Hint:  "correct what the message names; the part then starts without a restart (except after a change of `api.socket_mode`)",
	})
	RegistrationFailing = define(Kind{
		Code:   "registration-failing",
		Means:  "this host cannot write, renew or delete a value that it keeps about itself",
		Detail: "Possible causes: its probe fails, the host has no address for it, the policy has no rule for the path, or the clock skew to a reader is too large for its TTL",
		Hint:   "correct what the message names; the log has the output of a probe. During maintenance: syncagent registrations pause",
		ByCause: map[string]string{
			CauseProbeFails: "repair the application or its probe; the log has the output of the probe. During maintenance: " +
				"syncagent registrations pause",
			CauseUnprobed:  "start the service that runs the probes: `systemctl status syncagent-services` says why it does not run",
			CauseNoAddress: "bring the network of that host up, or set `network` in the entry to one of its subnets",
			CauseNoRule:    "add a rule that lets the host write the path: syncagent acl edit",
			CauseClash:     "give each registration of the host its own name and path, in its configuration and in the services file",
			CauseSkew:      "compare the clocks of the host and its readers (date -u), and fix the time service where it is wrong; or raise `ttl`",
			CauseUnwritten: "correct what the message names; the agent tries to write the value again",
			CauseUndeleted: "correct what the message names; the agent tries to delete the value again",
		},
	})
	BadReload = define(Kind{
		Code:  "bad-reload",
		Means: "the configuration has an error, so the agent keeps its old settings",
		Hint:  "correct what the message names, then run syncagent reload; syncagent config check lists all errors",
	})
	TLSFiles = define(Kind{
		Code:   "tls-files",
		Means:  "the API cannot use its new TLS files, and keeps the old ones",
		Detail: "Possible causes: the files are invalid, or the agent cannot read them",
		Hint:   "replace them (syncagent cert server --renew --dir DIR); valid files are used without a restart",
	})
	TLSEnds = define(Kind{
		Code:   "tls-ends",
		Means:  "a TLS certificate for API access needs renewal",
		Detail: "The certificate of the API or of one of its clients has expired, or expires within two weeks",
		Hint: "make a new one (syncagent cert server --renew --dir DIR; for `client_ca`: syncagent cert ca); the agent uses it without " +
			"a restart. For a client: syncagent cert client NAME --renew, then restart the client",
	})
	CertificateEnds = define(Kind{
		Code: "certificate-ends", Urgency: lastDay, Spreads: true, OwnRule: true,
		Means: "a certificate in this host's files needs renewal",
		Detail: "It has expired, or expires within two weeks. If its lifetime is below 56 days, the alarm starts in the last quarter of that time. " +
			"A CRL raises it in the last tenth of its life",
		Hint: "find out why it was not renewed: `syncagent history PATH` names the host that wrote it, and the ACME client there has a " +
			"log",
	})
	CertificateFaulty = define(Kind{
		Code: "certificate-faulty", Urgency: filesNeeded, Spreads: true,
		Means: "a certificate in this host's files is unusable",
		Detail: "Possible causes: the certificate or its key is damaged or was replaced by something else, the two do not match, or the chain is " +
			"broken",
		Hint: "import the certificate and its key again, in one write: syncagent import DIR PREFIX",
	})
	CertificateNames = define(Kind{
		Code: "certificate-names", Urgency: filesNeeded, Spreads: true,
		Means:  "a certificate in this host's files was replaced by one that lacks some of its names",
		Detail: "The alarm lasts for three days",
		Hint: "put the right certificate and its key back: `syncagent history PATH` shows when and by whom they were replaced. To " +
			"accept the new one, put it once more",
	})
	Paused = define(Kind{
		Code:  "paused",
		Means: "all connections to peers are closed, and no new ones are made",
		Hint:  "syncagent peers resume",
	})
	Isolated = define(Kind{
		Code: "isolated", Urgency: oldFiles, OwnRule: true,
		Means:  "this host has not reached any other member for five minutes",
		Detail: "Reads, writes and mirrors continue with its local data",
		Hint: "syncagent doctor there names the addresses that do not answer; if the other hosts are gone for good: syncagent acl " +
			"retire NAME",
	})
	SyncStalled = define(Kind{
		Code: "sync-stalled", Urgency: oldFiles,
		Means: "replication to this host is stuck",
		Detail: "Possible causes: none of the missing blocks or values has arrived for 30 seconds, or its syncs keep ending before they store " +
			"anything",
		Hint: "syncagent hosts shows whether the host that has them is away; syncagent doctor on this host finds a network that drops " +
			"large packets",
	})
	OldVersion = define(Kind{
		Code: "old-version", Urgency: refusesWrites,
		Means: "this host refuses writes, because the policy requires a block format that its version does not support",
		Hint:  "install the version of syncagent that the other hosts run",
	})
	DiskFull = define(Kind{
		Code: "disk-full", Urgency: refusesWrites,
		Means: "the agent cannot store more data in data_dir",
		Detail: "Possible causes: the disk is full, it has no free inodes, or a quota, permission or limit prevents new files. With less than " +
			"store.min_free left, the agent refuses puts and large values. Below half of that, it refuses registrations and all data from other hosts",
		Hint: "free space on the disk of data_dir, or lower store.min_free; if data_dir is large, syncagent history / shows who writes " +
			"much, and syncagent doctor --scrub, followed by a restart of the agent, frees the space of replaced values",
	})
	NotStored = define(Kind{
		Code: "not-stored", Urgency: refusesWrites, OwnRule: true,
		Means: "the disk of data_dir refused a write: large values do not arrive, and writes may wait or fail",
		Hint: "fix what the message names: check free space and inodes (df -h, df -i), quotas, and the permissions of data_dir. The " +
			"agent tries again",
	})
	DiskHangs = define(Kind{
		Code: "disk-hangs", Urgency: refusesWrites,
		Means:  "the disk of data_dir has not finished a write for more than ten seconds",
		Detail: "Writes wait, and only data in memory can be read",
		Hint:   "check the disk and the kernel's log (dmesg); writes continue when the disk answers",
	})
	ClockOff = define(Kind{
		Code: "clock-off", Urgency: refusesWrites,
		Means: "the clock skew between this host and others exceeds five minutes",
		Detail: "Possible causes: a system clock is wrong, or the agent's own clock is ahead. The message says whether writes are refused or " +
			"continue",
		Hint: "fix the time service of this host; if the agent's clock is still ahead afterwards, run syncagent doctor --reset-clock",
		ByCause: map[string]string{
			CauseWrongClock: "compare the clocks of the hosts (date -u), and fix the time service where it is wrong",
			CauseTimeAhead:  "if the clock of this host is right, run syncagent doctor --reset-clock; otherwise fix its time service",
		},
	})
	Corrupt = define(Kind{
		Code: "corrupt", Urgency: checkDisk, Ends: AtRestart,
		Means: "stored data no longer matches its hash",
		Hint: "check the disk. If the message says \"fetched again\", the repair is automatic; restart the agent later to clear the " +
			"alarm. Otherwise restart it now: it rebuilds its store",
		ByCause: map[string]string{
			CauseDamagedValue: "check the disk; the repair is automatic. Restart the agent later to clear the alarm",
			CauseDamagedRows:  "check the disk, and restart the agent now: it rebuilds its store",
		},
	})
	MergeFailed = define(Kind{
		Code: "merge-failed", Urgency: willStall, Ends: AtRestart,
		Means:  "the database could not write a file while it merged its tables; no value is lost, and the agent tries again",
		Detail: "Possible causes: an I/O error, a full pool below a thin volume, or a limit on memory, file size or open files",
		Hint:   "check the disk of data_dir, the kernel's log (dmesg) and the agent's limits; then restart the agent to clear the alarm",
	})
	ValueLost = define(Kind{
		Code: "value-lost", Urgency: checkDisk,
		Means:  "a value cannot be read on this host",
		Detail: "All or part of it is damaged or missing, and no other host has sent a copy",
		Hint: "start a host that may still have it, write or delete the value again, or export it from a backup (syncagent export " +
			"--backup)",
	})
	StoreDamaged = define(Kind{
		Code: "store-damaged", Urgency: checkDisk, Ends: AtRestart,
		Means: "the store was damaged, and was rebuilt from the intact data; the message says what was lost",
		Hint: "check the disk, and what the message names. The old store may hold the only copy of something: docs/recovery.md says " +
			"when it is no longer needed",
	})
	ValueOrphaned = define(Kind{
		Code:   "value-orphaned",
		Means:  "this host still shows values that their publisher has dropped, so new hosts do not get them",
		Detail: "Possible causes: they were deleted while this host was offline, or a revoked key withdrew or replaced them",
		Hint:   "write the values that you need again, and delete the others; unless a revocation caused this, they go after a week",
	})
	WriteVoided = define(Kind{
		Code:  "write-voided",
		Means: "this host accepted writes before its first sync that the policy does not allow, so no host shows them",
		Hint:  "write or delete these paths on a host that may, or give this host the right; otherwise the alarm ends after a week",
	})
	ValueUndelivered = define(Kind{
		Code: "value-undelivered", Urgency: lastCopy,
		Means:  "this host may have the last copy of values that it is no longer allowed to read",
		Detail: "No remaining reader has confirmed a copy. The host hides the values, and erases them seven days after it received the policy",
		Hint: "start a host that may read them (syncagent hosts shows which are away), or let another host read them; it fetches them " +
			"from this one",
	})
	EntryLost = define(Kind{
		Code: "entry-lost", Urgency: checkDisk, Ends: WithCauseOrRestart,
		Means:  "no reachable host has the newest value of a path, so this host has stopped waiting for it",
		Detail: "The path shows an older value or none. The alarm is raised only once, so a restart ends it",
		Hint:   "write the value again, start a host that may still have it, or export it from a backup (syncagent export --backup)",
	})
	Diverged = define(Kind{
		Code: "diverged", Urgency: checkDisk,
		Means:  "a peer has different data for no known reason",
		Detail: "Possible causes: a damaged disk, or a bug in syncagent",
		Hint:   "run syncagent doctor PEER on both hosts, and syncagent doctor; report the bug with what they print",
	})
	InvalidData = define(Kind{
		Code: "invalid-data", Urgency: maybeStolen, Ends: AtRestart, Spreads: true,
		Means: "another host sent data that a working agent never sends",
		Hint:  "check the host that the message names: it may be damaged or compromised",
	})
	Fork = define(Kind{
		Code: "fork", Urgency: maybeStolen, Ends: AtRestart, Spreads: true,
		Means:  "an agent signed two blocks with the same number",
		Detail: "Possible causes: its store was rolled back, or two hosts use its identity",
		Hint:   "check the host that the message names; nothing is lost: both blocks count",
	})
	Copied = define(Kind{
		Code:  "copied",
		Means: "this host stays disconnected, because it appears to be a clone of a running host with the same identity",
		Hint: "if this host replaces the other one, stop the agent there and run syncagent peers resume here; otherwise give it a new " +
			"identity, or a test copy its own network: see /usr/share/doc/syncagent/docs/recovery.md",
		ByCause: map[string]string{
			CauseMaybeCopy: "wait for a minute: this host connects unless an agent with its identity answers",
		},
	})
	IdentityReused = define(Kind{
		Code: "identity-reused", Urgency: maybeStolen, Ends: AtRestart, Spreads: true,
		Means: "one identity was used with two different stores",
		Detail: "Possible causes: this host's store was rolled back, or two hosts use its identity. In both cases a peer has a block that this " +
			"agent signed but does not have. With the subject `peers`, another member runs in two places; that alarm ends five minutes after " +
			"the copy has stopped",
		Hint: "if the disk of this host was restored, restart the agent: it has its writes back from the others; if two hosts use the " +
			"identity, stop one, remove its identity.key, and run syncagent join there again",
		ByCause: map[string]string{
			CauseRunsTwice: "a host was copied with its identity.key, and --wait covers only one of the two: stop the copy and give it its own " +
				"identity, see /usr/share/doc/syncagent/docs/recovery.md; if nobody made a copy, revoke the key",
		},
	})
	APIBusy = define(Kind{
		Code:   "api-busy",
		Means:  "the API is at one of its limits, and refuses further requests, watches or connections",
		Detail: "For requests and watches, only `syncagent status` on that host shows this alarm",
		Hint:   "stop the program of the caller that the message names, or raise the limit",
	})
	TriggerFiles = define(Kind{
		Code:   "trigger-files",
		Means:  "a file in triggers_dir cannot be used; the other triggers run",
		Detail: "Possible causes: the file is invalid, or the agent cannot read it",
		Hint:   "correct the files that the message names; the agent then reads them again",
	})
	TriggerFailed = define(Kind{
		Code: "trigger-failed", Urgency: filesNeeded, Spreads: true,
		Means:  "a command that runs after a change has failed",
		Detail: "It is retried with backoff, as often as `retries` allows",
		Hint:   "syncagent status on that host shows the end of its output",
	})
	MirrorHalted = define(Kind{
		Code: "mirror-halted", Urgency: filesNeeded,
		Means:  "a mirror no longer recognizes its directory, so it writes and removes nothing",
		Detail: "Possible causes: the directory was unmounted or replaced, or it was removed or emptied while the mirror publishes it",
		Hint: "restore the directory; if it moved, set `dir` to the one in the message; to accept it as it is: syncagent mirror reset " +
			"NAME",
		ByCause: map[string]string{
			CauseReplaced: "restore or mount the directory; to accept it as it is: syncagent mirror reset NAME",
			CauseLink:     "set `dir` to the directory that the message names, then run syncagent reload",
			CauseUnbound: "restart the agent (systemctl restart syncagent), and do not reset the mirror; if deployments replace " +
				"the directory, name its parent in ReadWritePaths=",
		},
	})
	MirrorHeld = define(Kind{
		Code: "mirror-held", Urgency: oldFiles,
		Means: "a change is on hold until you repair or confirm it, and the files stay as they are",
		Detail: "Possible causes: it would remove more files at once than max_delete allows; the policy no longer lets this host read them; " +
			"another host stopped the change during its waves; the disk has no room for a large file; or the check refuses to undo a local " +
			"edit or to refill the directory",
		Hint: "repair it: write a better value (syncagent hosts PATH names the file and the host), put back what was deleted, or " +
			"restore the read right (syncagent acl revert SERIAL); only if the change is right: syncagent mirror confirm NAME " +
			"(--all-hosts: on every host)",
		ByCause: map[string]string{
			CauseRemovals: "if the values were deleted by mistake: syncagent restore PREFIX --at TIME, or put the files back that " +
				"this host publishes (mode pull fetches them); if they should go: syncagent mirror confirm NAME " +
				"(--all-hosts: on every host, but not after a revocation)",
			CauseRetained: "if this host lost the right to read them by mistake: syncagent acl revert SERIAL; if the files should " +
				"go: syncagent mirror confirm NAME",
			CauseEnded: "if this host left its group or lost the right by mistake: syncagent acl revert SERIAL; if the files should " +
				"go: syncagent mirror confirm NAME",
			CauseNoRoom: "free space on the disk of data_dir (syncagent status has its alarm), or delete the large value; to go on " +
				"without that file: syncagent mirror confirm NAME",
			CauseEdited: "if the edit or removal is right, as after the purge of a package: put or delete the value; syncagent status there " +
				"shows what the check printed. To bring the stored files back all the same: syncagent mirror confirm NAME",
			CauseStopped: "write a better value: syncagent hosts PATH names the host that stopped the change, and syncagent status " +
				"there says why; if a check refused it, run the check there by hand, since a local file may be the cause; " +
				"only if the change is right: syncagent mirror confirm NAME (--all-hosts: on every host)",
			CauseServices: "publish the services again, corrected if need be: syncagent services apply FILE; if no admin made this " +
				"change, syncagent history PATH names its author",
		},
	})
	MirrorPaused = define(Kind{
		Code:  "mirror-paused",
		Means: "a mirror is paused in its settings, and changes nothing",
		Hint:  "to continue: remove `paused` and run syncagent reload, or for a service restart its unit or apply the services file",
	})
	MirrorIncomplete = define(Kind{
		Code: "mirror-incomplete", Urgency: filesNeeded, Spreads: true,
		Means: "some files of a mirror or template are not up to date",
		Detail: "Possible causes: a check, command or probe has refused a change; a template cannot be rendered, or one of its `safeLs` lists is empty;" +
			" some paths cannot be written; a published directory cannot be read; files were edited locally, and the mirror only reports drift; or a command keeps changing a file",
		Hint: "fix the first problem, which the message names (a full disk, a read-only part, a directory in the way, a value that a " +
			"template needs); if a check refused the change, syncagent status there shows its output. The agent tries again",
		ByCause: map[string]string{
			CauseRefused: "write a better value, or repair the command: syncagent status on that host shows what it printed; " +
				"if a check refused it, run the check there by hand, since a local file may be the cause; " +
				"only if a refused change is right: syncagent mirror confirm NAME",
			CauseDrifted: "make the file and its value equal again, or fix what the message names: the mirror only reports the " +
				"difference",
			CauseUnwritable: "fix the first problem, which the message names (a full disk, a read-only part, a directory in the way); " +
				"the mirror tries again",
			CauseWithdrawn: "if this host lost the right to read by mistake: syncagent acl revert SERIAL; if the values should leave " +
				"the file: syncagent mirror confirm NAME",
			CauseEmptyList: "start a backend for that list, or see why none registers: syncagent status on a backend; the rest of the " +
				"file is up to date",
			CauseUnrendered: "correct the template, write the value that it needs, or make its file writable: syncagent status on " +
				"that host says which",
		},
	})
	MirrorUnchecked = define(Kind{
		Code:   "mirror-unchecked",
		Means:  "before an upgrade, a mirror or template put files in place that its check could not see",
		Detail: "A wait for its files or commands fails, and waves do not count this host",
		Hint:   "run the check by hand; once the mirror runs a later release, the next change that passes the check ends the alarm",
	})
	MirrorTooOpen = define(Kind{
		Code:  "mirror-too-open",
		Means: "more users can read or write some files than `file_mode` or a private directory allows",
		Detail: "Possible causes: an upgrade has left a file with a stored mode that is wider than `file_mode`; or a published value is " +
			"public, and only a directory protects its file. The mirror keeps working",
		Hint: "the message names the first file, how to close it, and how to keep it open; replace a secret that others may have read",
	})
	MirrorUnpublished = define(Kind{
		Code: "mirror-unpublished", Urgency: oldFiles,
		Means: "a changed file has been open for writing for over a minute, and other hosts keep its old content until it is closed",
		Hint:  "let its program finish; if that never closes the file, add it to `always_open`; exclude a database, and publish a dump",
	})
	Services = define(Kind{
		Code:  "services",
		Means: "this host cannot confirm that it runs all services of its groups",
		Detail: "Possible causes: a service does not run, or the host cannot verify the services. `services apply --wait` fails, and the waves of" +
			" the services file do not count this host",
		Hint: "fix what the message names; to give up a service that was made by hand: syncagent services remove NAME",
	})
	EnvFile = define(Kind{
		Code:  "env-file",
		Means: "a mirror or template service has a .env file in /etc/syncagent, although services are stored as YAML",
		Detail: "A script has written the file after the upgrade, or the upgrade could not convert it. A file with both paths of the service" +
			" replaces the YAML at its next start. Any other file only adds settings that the YAML lacks",
		Hint: "to keep its settings: syncagent services convert; otherwise delete it. Let scripts use --service, or edit the file in " +
			"/etc/syncagent/services",
	})
	MirrorGone = define(Kind{
		Code: "mirror-gone", Urgency: filesNeeded,
		Means: "a mirror or template service of this host (syncagent mirror or render --follow) is no longer running",
		Hint: "start it again (systemctl enable --now syncagent-mirror@NAME); if it was removed on purpose: syncagent mirror confirm " +
			"NAME",
	})
	MirrorStalled = define(Kind{
		Code: "mirror-stalled", Urgency: filesNeeded,
		Means: "a mirror or template has made no progress for 30 seconds, without an error: its files may be old",
		Hint:  "check the file system of its directory, and of the files that it reads (findmnt, dmesg); it continues when that answers",
	})
	MirrorCutOff = define(Kind{
		Code: "mirror-cut-off", Urgency: oldFiles,
		Means:  "a template keeps expired values in a list, because this host may be in a network partition",
		Detail: "Since they expired, it has heard from fewer than half of its members, so the values may have been renewed",
		Hint: "syncagent doctor there names the hosts that do not answer; if the values are really gone: syncagent mirror confirm " +
			"NAME; if the hosts are gone for good: syncagent acl retire NAME",
	})
	ExpiryUnset = define(Kind{
		Code:   "expiry-unset",
		Means:  "a template or a mirror service has public values that are being renewed, and does not say whether they may outlast their expiry",
		Detail: "They expire on time, so a network partition or an outage of the agent would empty a list of backends",
		Hint: "for backends, read the list with `safeLs` or `safeTree`, or set `strict_expiry: false` (`--strict-expiry=false`); for values " +
			"that grant access, set `strict_expiry: true` (`--strict-expiry`)",
	})
	LockDenied = define(Kind{
		Code: "lock-denied", Urgency: oldFiles,
		Means: "the policy does not let this host take part in a restart lock, so its commands wait",
		Hint:  "add the two rules that the message names to the output of syncagent acl show, then syncagent acl apply FILE",
	})
	MirrorOverdue = define(Kind{
		Code: "mirror-overdue", Urgency: oldFiles,
		Means: "a change is taking too long",
		Detail: "Possible causes: it has waited ten minutes longer than the settings of its mirror or template explain, as for a restart lock or" +
			" for the check under that lock, or nobody has continued a rollout for ten minutes",
		Hint: "for a change, syncagent hosts PREFIX shows where it stands on each host, and what blocks a restart lock; for a rollout: " +
			"syncagent rollout continue PREFIX, or syncagent rollout stop PREFIX",
	})
	MirrorFailing = define(Kind{
		Code: "mirror-failing", Urgency: filesNeeded,
		Means: "a mirror has failed, and keeps retrying",
		Hint: "run syncagent doctor there: if the agent may not write to the directory, it prints what to type; otherwise fix what the " +
			"message says",
		ByCause: map[string]string{
			CauseNoRight: "if this host lost the right to read the prefix by mistake: syncagent acl revert SERIAL; if the files should " +
				"go: syncagent mirror confirm NAME",
			CauseClosed: "correct the setting that the message names, or add what this host lacks; syncagent config check lists " +
				"all errors",
		},
	})
)
