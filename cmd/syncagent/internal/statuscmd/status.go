//go:build linux && !client

package statuscmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/progress"
	"syncagent/internal/text/printable"
)

type statusOptions struct{ all bool }

// Status returns the command `syncagent status`.
func Status(env *cli.Env) *cobra.Command {
	var o statusOptions
	cmd := &cobra.Command{
		Use:        "status",
		SuggestFor: []string{"info", "health", "logs", "state"},
		Short:      "Show the state of this host's agent",
		Long: `Show the state of this host's agent: its alarms and how to fix them, then mirrors, peers and store.
The exit code is 0 whenever the agent answers; "syncagent doctor" fails on an alarm.`,
		Example: `  # What is wrong on this host?
  syncagent status

  # Also blocks and digests, which piped output always includes
  syncagent status -v`,
		Annotations: cli.Manual("troubleshooting.md#respond-to-an-alarm"),
		RunE:        cli.RunWith(env, runStatus, &o),
	}
	cmd.Flags().BoolVar(&o.all, "all", false, "show all hosts, as syncagent hosts does")
	return cmd
}

func runStatus(ctx context.Context, env *cli.Env, _ []string, o statusOptions) error {
	env.Stdout.ForPeople()
	if o.all {
		return runHosts(ctx, env, nil, hostsOptions{})
	}
	s, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if err != nil {
		return err
	}
	env.Show(cli.MessageJSON(s), func() { printStatus(env, api.ServicesByName(s)) })
	return nil
}

// printStatus prints the status as text, alarms first.
func printStatus(env *cli.Env, s *apiv1.StatusResponse) {
	for _, a := range s.GetAlarms() {
		fmt.Fprintf(env.Stdout, "%s     %s\n", env.Stdout.Paint(cli.Red, "ALARM"), alarmText(a))
		if a.GetHint() != "" {
			fmt.Fprintf(env.Stdout, "          %s\n", a.GetHint())
		}
	}
	fmt.Fprintf(env.Stdout, "%s  %s  syncagent %s, up %s\n", s.GetName(), s.GetPeerId(), s.GetVersion(),
		time.Duration(s.GetUptimeS()*float64(time.Second)).Round(time.Second))
	rows := statusRows(env, s, env.Stdout.IsTerminal())
	for _, n := range s.GetNotices() {
		rows = append(rows, []string{"notice", n.GetMessage()}, []string{"", "  " + n.GetHint()})
	}
	cli.Table(env.Stdout, nil, rows)
}

// statusRows returns the table of a status. A terminal gets the mirrors first, and the internals of the store only with --verbose.
// Scripts read the other form, so its rows and their order stay as they are.
func statusRows(env *cli.Env, s *apiv1.StatusResponse, terminal bool) [][]string {
	state := stateOf(env, s)
	if n := len(s.GetAlarms()); terminal && n > 0 {
		state += ", with " + env.Stdout.Paint(cli.Red, api.Counted(n, "alarm"))
	}
	first, files := [][]string{{"state", state}}, fileRows(env, s, terminal)
	var joining, indexes [][]string
	for _, line := range s.GetJoining() {
		joining = append(joining, []string{"joining", visible(line)})
	}
	for _, r := range s.GetRegistrations() {
		files = append(files, []string{"registration", registrationLine(r)})
	}
	for _, x := range s.GetIndexes() {
		indexes = append(indexes, []string{"index", indexLine(x)})
	}
	if terminal {
		return slices.Concat(first, joining, files, storeRows(env, s, env.Verbose), indexes)
	}
	return slices.Concat(first, storeRows(env, s, true), files, indexes, joining)
}

// registrationLine leaves the error to the alarm.
func registrationLine(r *apiv1.Registration) string {
	state := "not registered"
	switch {
	case r.GetPaused():
		state = "paused until `syncagent registrations resume`"
	case r.GetError() != "":
		state = "failing"
	case r.GetRegistered():
		state = "ok"
	case r.GetOtherRole():
		state = "not registered: this host does not have the role"
	}
	return visible(r.GetName() + " -> " + r.GetPath() + ": " + state)
}

// storeRows describes the policy, the peers and the store.
func storeRows(env *cli.Env, s *apiv1.StatusResponse, internals bool) (rows [][]string) {
	connected := slices.DeleteFunc(slices.Clone(s.GetPeers()), func(p *apiv1.Peer) bool { return !p.GetConnected() })
	equal := slices.DeleteFunc(slices.Clone(connected), func(p *apiv1.Peer) bool { return !p.GetEqual() })
	policy := "none yet: nothing can be read or written"
	if s.GetPolicySerial() > 0 {
		policy = fmt.Sprintf("serial %d", s.GetPolicySerial())
	}
	add := func(what, format string, args ...any) {
		rows = append(rows, []string{what, fmt.Sprintf(format, args...)})
	}
	add("policy", "%s", policy)
	others := ""
	if len(connected) > 0 && len(connected) < len(s.GetPeers()) {
		others = "; `syncagent hosts` asks the rest " + progress.WayToAsk(len(s.GetPeers()))
	}
	add("peers", "%d known, %d connected, %d of them with the same blocks%s", len(s.GetPeers()), len(connected), len(equal), others)
	add("entries", "%s", entriesLine(s))
	if internals {
		add("view", "%s", s.GetViewDigest())
		add("blocks", "%d, %s, digest %s", s.GetBlocks(), api.Counted(s.GetHeads(), "head"), s.GetBlockDigest())
	}
	add("disk", "%s free", api.ByteCount(s.GetDiskFree()))
	if s.GetDiskUsed() > 0 {
		add("data", "data_dir takes %s", api.ByteCount(s.GetDiskUsed()))
	}
	if internals {
		add("network", "%s", s.GetNetwork())
	}
	if page := env.PageAddress(); page != "" {
		add("page", "%s", page)
	}
	if h := s.GetOwnHistory(); h != nil && internals {
		add("history", "%s", historyLine(h))
	}
	return rows
}

// fileRows describes mirrors, templates and triggers. With names, a mirror that has one begins with it.
func fileRows(env *cli.Env, s *apiv1.StatusResponse, names bool) (rows [][]string) {
	for _, m := range s.GetMirrors() {
		kind, name := "mirror", m.GetPrefix()+" -> "+m.GetDir()
		if m.GetMode() == api.ModeTemplate {
			kind = "template"
		}
		switch {
		case m.GetPrefix() == "": // it is not for this caller
			name = m.GetName()
		case names && m.GetName() != m.GetPrefix() && m.GetName() != m.GetDir():
			name = m.GetName() + ": " + name
		}
		line := fmt.Sprintf("%s: %s, %s, %d pending  %s",
			name, env.Stdout.Paint(mirrorColour(m), m.GetState()), api.Counted(m.GetFiles(), "file"), m.GetPending(), m.GetLastError())
		rows = append(rows, []string{kind, strings.TrimSpace(line)})
		notes := m.GetNotes()
		if m.GetReplaced() != "" {
			notes = slices.Insert(slices.Clone(notes), 0, "replaced files and local edits are kept for 30 days in "+m.GetReplaced())
		}
		for _, note := range notes {
			rows = append(rows, []string{"", "  " + visible(note)})
		}
		rows = append(rows, outputRows(m.GetLastOutput())...)
	}
	for _, t := range s.GetTriggers() {
		rows = append(rows, []string{"trigger", triggerLine(t)})
		if t.GetLastExit() != 0 {
			rows = append(rows, outputRows(t.GetLastOutput())...)
		}
	}
	return rows
}

// stateOf describes the state of an agent in a few words.
func stateOf(env *cli.Env, s *apiv1.StatusResponse) string {
	switch {
	case s.GetPaused():
		return env.Stdout.Paint(cli.Yellow, "paused: no connections to peers")
	case s.GetReady() && s.GetPolicySerial() == 0:
		return env.Stdout.Paint(cli.Yellow, "waits for admission")
	case s.GetReady() && s.GetNotSynced():
		return env.Stdout.Paint(cli.Yellow, "new: waits for its first sync, and knows no values until then")
	case s.GetReady():
		return env.Stdout.Paint(cli.Green, "ready")
	case alarm.DiskHangs(s):
		return env.Stdout.Paint(cli.Yellow, "waiting for the disk")
	}
	return env.Stdout.Paint(cli.Yellow, "starting")
}

func mirrorColour(m *apiv1.Mirror) cli.Colour {
	switch {
	case m.GetState() == "ok":
		return cli.Green
	case m.GetLastError() != "":
		return cli.Red
	}
	return cli.Yellow
}

// outputRows returns the last lines that a command printed, where it says why it failed. The first line stays too, since it dates
// a refusal that is over.
func outputRows(output string) (rows [][]string) {
	const most = 10
	lines := strings.Split(strings.TrimSpace(output), "\n")
	if cut := len(lines) - most; cut > 1 {
		lines = slices.Replace(lines, 1, cut, "...")
	}
	for _, line := range lines {
		line = visible(line)
		if line != "" {
			rows = append(rows, []string{"", "  | " + line})
		}
	}
	return rows
}

// visible returns a line of a command's output without control characters.
func visible(line string) string {
	return strings.TrimSpace(printable.Only(strings.ReplaceAll(line, "\t", " ")))
}

func indexLine(x *apiv1.Index) string {
	line := fmt.Sprintf("%s: %s, %s", x.GetName(), printable.Plural(x.GetEntries(), "entry", "entries"), api.Counted(x.GetValues(), "value"))
	if x.GetLeftOut() > 0 {
		line += fmt.Sprintf(", %d left out: no JSON", x.GetLeftOut())
	}
	if !x.GetReady() {
		line += ", being built"
	}
	return line
}

// alarmText returns the code, subject, message and start of an alarm. Subject and message are not for every caller.
func alarmText(a *apiv1.Alarm) string {
	words := []string{a.GetCode(), a.GetSubject(), strings.TrimSpace(a.GetMessage())}
	words = slices.DeleteFunc(words, func(w string) bool { return w == "" })
	return strings.Join(words, ": ") + " (since " + a.GetSince().AsTime().Format(time.RFC3339) + ")"
}

func entriesLine(s *apiv1.StatusResponse) string {
	line := strconv.FormatInt(s.GetEntries(), 10)
	for _, part := range []struct {
		n    int64
		what string
	}{
		{s.GetMissingEntries(), "still to be fetched"},
		{s.GetWithheldEntries(), "not for this agent"},
		{s.GetPending(), "blocks waiting"},
	} {
		if part.n > 0 {
			line += fmt.Sprintf(", %d %s", part.n, part.what)
		}
	}
	return line
}

func triggerLine(t *apiv1.Trigger) string {
	line := ""
	if t.GetCommand() != "" {
		line = fmt.Sprintf("%s %q: ", t.GetPath(), t.GetCommand())
	} else if t.GetPath() != "" {
		line = t.GetPath() + ": "
	}
	if t.LastExit == nil {
		line += "has not run"
	} else {
		line += fmt.Sprintf("%s, last exit %d", api.Counted(t.GetRuns(), "run"), t.GetLastExit())
	}
	if t.GetPending() {
		line += ", pending"
	}
	return line
}

// historyLine says how large the history that this agent wrote is, and when it goes.
func historyLine(h *apiv1.OwnHistory) string {
	line := cli.ByteCount(h.GetBytes()) + " of writes made here, " + cli.ByteCount(h.GetNeededBytes()) + " in use, both without their values"
	switch {
	case h.GetStays() != "":
		return line + "; " + h.GetStays()
	case h.GetBytes() > h.GetNeededBytes():
		return line + "; the others go by themselves when they are more"
	}
	return line
}
