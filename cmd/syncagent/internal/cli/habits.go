package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A Habit is a verb or flag of another tool, with the way to do the same here. It only improves an error, and is no alias.
type Habit struct {
	Commands string // the last words of the commands that get the hint, separated by spaces; empty: all
	Words    string // verbs, or flags with one dash, separated by spaces
	Hint     string
}

// Habits has what the users of etcdctl, consul kv and rsync type. The first row that matches counts. A verb that is just another
// name of one command stands in the SuggestFor of that command.
var Habits = []Habit{
	{"syncagent", "kv", "leave out kv: `syncagent get PATH`, `syncagent put PATH VALUE`, `syncagent ls PREFIX`, `syncagent rm PATH`; paths begin with /"},
	{"syncagent", "sync rsync push pull", "`syncagent import DIR PREFIX` sends files to all hosts, and `syncagent mirror PREFIX DIR` keeps a directory equal to them"},
	{"syncagent", "members nodes endpoint alarm catalog operator", "`syncagent hosts` shows all hosts and their alarms, `syncagent status` this one"},
	{"syncagent", "lease session", "`syncagent put PATH VALUE --ttl 30s` writes a value that expires; put it again to renew it"},
	{"syncagent", "lock elect move-leader", "there are no locks and no leader; `syncagent put PATH VALUE --if-absent` checks only this host"},
	{"syncagent", "user role auth", "the policy has all rights: `syncagent acl show` prints it, `syncagent acl apply FILE` changes it"},
	{"syncagent", "force-leave", "`syncagent acl retire NAME` removes a host that is gone"},
	{"syncagent", "compaction", "`syncagent compact` discards the outdated writes of this host"},
	{"syncagent", "make-mirror", "to copy values to another network, pipe `syncagent export PREFIX -` into `syncagent import - PREFIX`"},
	{"syncagent", "keys range", "`syncagent ls PREFIX` lists the paths below a prefix"},
	{"syncagent", "count", "`syncagent ls --count PREFIX` counts the values below a prefix"},
	{"syncagent", "mkdir", "a prefix needs no creating: `syncagent put PATH VALUE` takes any path"},

	{"get", "-prefix -recurse -recursive -r -from-key -limit", "`syncagent ls PREFIX --values` prints the values below a prefix, `syncagent export PREFIX DIR` copies them"},
	{"get ls", "-keys -keys-only", "`syncagent ls PREFIX` lists only the paths"},
	{"get ls", "-separator", "`syncagent ls PREFIX --depth 1` lists one level"},
	{"get ls", "-count-only", "`syncagent ls PREFIX --count` counts the values"},
	{"get ls", "-detailed -base64 -hex", "`syncagent get PATH -o json` prints the metadata, and the value in base64"},
	{"get", "-print-value-only", "leave it out: `syncagent get PATH` prints only the value"},
	{"get", "-rev", "`syncagent history PATH` lists the versions, and `syncagent get PATH VERSION` prints one"},
	{"get ls", "-consistency -consistent -stale", "reads are always local; `syncagent put PATH VALUE --wait all` makes sure that all hosts have a write"},
	{"rm", "-prefix -recurse -from-key", "`syncagent rm -r PREFIX` deletes everything below a prefix"},
	{"rm", "-cas -modify-index", "`syncagent rm PATH --if-version VERSION` deletes only that version"},
	{"put", "-cas -modify-index", "use `syncagent put PATH VALUE --if-version VERSION`, or --if-absent"},
	{"put", "-lease -session -acquire -release", "there are no leases or locks; `syncagent put PATH VALUE --ttl 30s` writes a value that expires"},
	{"put", "-base64", "`syncagent put PATH @FILE` takes any bytes as they are"},
	{"put rm watch", "-prev-kv", "`syncagent history PATH --values` prints the earlier values"},
	{"watch", "-rev", "`syncagent watch PREFIX --since CURSOR` resumes after a line"},
	{"watch", "-type -key", "`syncagent watch PREFIX` prints changes, and `syncagent mirror PREFIX DIR --on-change COMMAND` runs a command for them"},
	{"ls watch history import export mirror", "-prefix -recurse -recursive -r", "leave it out: the argument PREFIX covers everything below it"},

	{"import export mirror", "-a -archive -z -compress -c -checksum -t -times -P -progress", "leave it out: the command copies the whole tree, and goes by content"},
	{"import", "-p -perms -chmod", "`syncagent import DIR PREFIX --mode 0600` stores one mode with all values"},
	{"mirror", "-p -perms -chmod -chown", "use `syncagent mirror PREFIX DIR --file-mode 0600 --owner USER --group GROUP`"},
	{"import", "-L -copy-links -l -links", "links are not stored; `syncagent import DIR PREFIX --follow-links` takes the files behind them"},
	{"import", "-i -itemize-changes", "`syncagent import DIR PREFIX --dry-run` lists what would change"},
	{"import mirror", "-filter -exclude-from -include-from -files-from", "give --include or --exclude once for each pattern"},
	{"mirror", "-delete -delete-after", "leave it out: a mirror removes the files of deleted values, and leaves other files alone"},
	{"export", "-delete -exclude -include -n -dry-run", "`syncagent mirror PREFIX DIR --once` can select files and make a dry run, and removes the files of deleted values"},
	{"syncagent cp", "-a -archive -z -delete", "`syncagent import DIR PREFIX --delete` makes a prefix equal to a directory, `syncagent export PREFIX DIR` copies it back"},
	{"import export mirror cp", "-e -rsh", "the agents carry the data, so name no host: run `syncagent import DIR PREFIX` on one, and `syncagent mirror PREFIX DIR` on the others"},

	{"acl retire revoke", "-group", "to take a host out of a group, delete its name from the `group` line with `syncagent acl edit`"},
	{"convert", "-back", "leave this step out: 0.10.0 reads services as YAML. To go back to 0.9.0, install 0.10.0 first, and run the command there"},

	{"", "-endpoints -endpoint -http-addr", "--server https://HOST:7426 names the agent of another host; without it, commands use the local one"},
	{"", "-cacert -ca-file -client-cert -client-key", "the files for --server are --ca, --cert and --key-file"},
	{"get put rm ls watch import export", "-token -user -password", "there are no passwords: use the local agent, or --server with --key-file"},
	{"get put rm ls watch history status hosts", "-w -write-out -format", "-o json prints JSON"},
	{"", "-dial-timeout -command-timeout", "--timeout limits the whole command"},
}

// habitHint returns the hint for a word that cmd does not know, or "".
func habitHint(cmd *cobra.Command, word string) string {
	for _, h := range Habits {
		applies := h.Commands == "" || slices.Contains(strings.Fields(h.Commands), cmd.Name())
		if applies && slices.Contains(strings.Fields(h.Words), word) {
			return h.Hint
		}
	}
	return ""
}

// flagHabitHint is habitHint for an unknown flag among the arguments of the program.
func flagHabitHint(cmd *cobra.Command, unknown *pflag.NotExistError, args []string) string {
	// Consul's long flags have one dash. pflag takes -recurse for a row of letters, and reports only those from the first unknown one on.
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		for _, arg := range args {
			word, _, _ := strings.Cut(arg, "=")
			if !strings.HasPrefix(arg, "-") || !strings.HasSuffix(arg, letters) {
				continue
			}
			if own := cmd.Flags().Lookup(word[1:]); own != nil {
				return "did you mean --" + own.Name + "?"
			}
			if hint := habitHint(cmd, word); hint != "" {
				return hint
			}
		}
	}
	return habitHint(cmd, "-"+unknown.GetSpecifiedName())
}
