package deploycmd

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

type logOptions struct {
	limit int
	since string
	all   bool
}

// Log returns the command `syncagent log`.
func Log(env *cli.Env) *cobra.Command {
	var o logOptions
	cmd := &cobra.Command{
		Use:        "log [PREFIX] | log ID",
		SuggestFor: []string{"changes", "deploys"},
		Short:      "List who changed what, and what the hosts made of it",
		Long: `List the deploys, writes, policies and services files, newest first. With an ID, show that change
without its private values. "syncagent undo ID" takes it back.`,
		Example: `  # What has happened in the last hour?
  syncagent log --since 1h

  # The last five changes below a prefix
  syncagent log /conf -n 5`,
		Annotations: cli.Manual("undo.md"),
		Args:        cli.Args(1),
		RunE:        cli.RunWith(env, runLog, &o),
	}
	cmd.Flags().IntVarP(&o.limit, "limit", "n", 0, "list at most `N` changes, up to 1000 (default: 20; with --since, 1000)")
	cmd.Flags().StringVar(&o.since, "since", "", "list the changes since `TIME`, a time or an age")
	cmd.Flags().BoolVarP(&o.all, "all", "a", false, "also list heartbeats, locks and the other writes of syncagent itself")
	return cmd
}

func runLog(ctx context.Context, env *cli.Env, args []string, o logOptions) error {
	word := strings.Join(args, "")
	switch {
	case o.limit < 0, o.limit > api.MaxChanges, o.limit == 0 && env.Given("limit"):
		return cli.Usagef("--limit %d: want 1 to %d", o.limit, api.MaxChanges)
	case word != "" && word[0] != '/':
		env.Ignored("an ID names one change", "limit", "since", "all")
		return showChange(ctx, env, word)
	}
	prefix, err := record.CleanPrefix(word)
	if err != nil {
		return err
	}
	request := &apiv1.ChangesRequest{Prefix: prefix, Limit: int32(o.limit), Own: o.all, Results: true}
	if o.since != "" {
		since, err := cli.ParseMoment("--since", o.since, time.Now())
		if err != nil {
			return err
		}
		request.Since, request.Limit = timestamppb.New(since), cmp.Or(request.GetLimit(), api.MaxChanges)
	}
	answer, err := askChanges(ctx, env, request)
	if err != nil {
		return err
	}
	printChanges(env, answer.changes)
	noteLeftOut(env, answer, prefix)
	return nil
}

// changeJSON is a line of log.
type changeJSON struct {
	ID        string   `json:"id"`
	FullID    string   `json:"full_id"`
	Time      string   `json:"time"`
	Who       string   `json:"who"`
	Author    string   `json:"author"`
	Changed   string   `json:"changed"`
	Values    int64    `json:"values"`
	Paths     []string `json:"paths"`
	Services  bool     `json:"services"`
	Policy    bool     `json:"policy"`
	Own       bool     `json:"own,omitempty"`
	Deploy    string   `json:"deploy,omitempty"`
	Commit    string   `json:"commit,omitempty"`
	Edited    bool     `json:"edited,omitempty"`
	Message   string   `json:"message,omitempty"`
	Undoes    string   `json:"undoes,omitempty"`
	Current   bool     `json:"current"`
	Result    string   `json:"result,omitempty"`
	Hosts     int32    `json:"hosts,omitempty"`
	Live      int32    `json:"live,omitempty"`
	RefusedBy []string `json:"refused_by,omitempty"`
}

func newChangeJSON(c *apiv1.LoggedChange) any {
	r := c.GetResult()
	return changeJSON{
		ID: api.ChangeID(c.GetId()), FullID: c.GetId(), Time: c.GetTime().AsTime().Format(time.RFC3339Nano),
		Who: api.ChangeAuthor(c), Author: c.GetAuthor(), Changed: api.ChangeParts(c, true),
		Values: c.GetValues(), Paths: append([]string{}, c.GetPaths()...), Services: c.GetServices(), Policy: len(c.GetPolicies()) > 0,
		Own: c.GetOwn(), Deploy: c.GetDeploy(), Commit: c.GetCommit(), Edited: c.GetEdited(), Message: c.GetMessage(), Undoes: api.ChangeID(c.GetUndoes()),
		Current: c.GetCurrent(), Result: api.ChangeResult(c), Hosts: r.GetHosts(), Live: r.GetLive(), RefusedBy: r.GetRefusedBy(),
	}
}

func printChanges(env *cli.Env, changes []*apiv1.LoggedChange) {
	cli.ShowTable(env, changes, newChangeJSON, []string{"ID", "TIME", "WHO", "CHANGED", "MESSAGE", "RESULT"}, func(c *apiv1.LoggedChange) []string {
		when := c.GetTime().AsTime().Format(time.RFC3339)
		return []string{api.ChangeID(c.GetId()), when, api.ChangeAuthor(c), api.ChangeParts(c, true), messageOf(c), api.ChangeResult(c)}
	})
}

// maxMessage is the number of characters of a message in the table.
const maxMessage = 60

var withoutBreaks = strings.NewReplacer("\r\n", " ", "\n", " ", "\t", " ")

// messageOf returns the commit of a change, and the beginning of its message in one line.
func messageOf(c *apiv1.LoggedChange) string {
	commit := api.ChangeID(c.GetCommit())
	if c.GetEdited() {
		commit += "+edits"
	}
	message := []rune(withoutBreaks.Replace(c.GetMessage()))
	if len(message) > maxMessage {
		message = append(message[:maxMessage-1], '…')
	}
	return strings.TrimSpace(commit + " " + string(message))
}

// noteLeftOut says why a list may lack rows.
func noteLeftOut(env *cli.Env, answer *changes, prefix string) {
	last := answer.last
	if last.GetDenied() {
		env.Warn("changes may be left out, because this caller or its agent may not read all of %s", prefix)
	}
	if last.GetNotArrived() {
		env.Warn("changes may be left out, because values have not arrived on this host")
	}
	if ends := last.GetHistoryEnds(); ends != nil {
		env.Warn("the history has ended for some changes up to %s, so they are left out", ends.AsTime().Format(time.RFC3339))
	}
	say := env.Note
	if env.JSON() {
		say = env.Warn
	}
	switch {
	case last.GetMore():
		say("there are older changes; --limit lists up to %d, and a prefix selects fewer", api.MaxChanges)
	case len(answer.changes) == 0:
		env.Note("no changes")
	}
}
