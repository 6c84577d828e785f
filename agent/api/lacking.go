package api

// LackingHint is the hint for a backup that lacks values which have not arrived.
const LackingHint = "start a host that has the values, or back up on one that `syncagent hosts` shows as ok\n" +
	"if no host has them any more, retire their author, or write each path again, or delete it: `syncagent rm -f PATH`\n" +
	"if you do not know a path, see \"No host has a value\" in /usr/share/doc/syncagent/docs/recovery.md"
