package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

type hostsOptions struct {
	long, connections bool
}

var _ = command("", "look", (*cli).runHosts, func(_ *cli, cmd *cobra.Command, o *hostsOptions) {
	cmd.Use = "hosts [PATH|PREFIX]"
	cmd.Aliases = []string{"members", "nodes"}
	cmd.SuggestFor = []string{"fleet", "cluster", "member", "servers", "connections"}
	cmd.Short = "Show all hosts, or which of them have the current values of a path"
	cmd.Long = `Show all hosts of the network: which are behind, and where mirrors or commands fail, with the
reason. The agent asks all hosts, if necessary through others.

  ok       it has everything that this host has, and no alarms
  behind   it lacks blocks or values, or is still starting
  alarm    the last column says what is wrong; -l also prints what to do
  silent   it is connected, but did not answer within --timeout (3s)
  away     it cannot be reached, not even through other hosts

Reasons can contain path names. You see only those that you and this host may read.

With a PATH or PREFIX, show which hosts have its current values, and why others do not:

  stored      on the host's disk
  mirrored    in the directories of its mirrors
  triggered   the commands that run after a change have succeeded

This asks only hosts that may read the path; a note names the others. The exit code is 0 if all
hosts are done, and 7 otherwise.

With --connections, list how this agent is connected to the others: state, round trip, last sync
and clock skew.

"syncagent acl admit" adds a host, "syncagent acl retire" removes one.`
	cmd.Flags().BoolVarP(&o.long, "long", "l", false, "also print numbers of values and mirrors, the policy, and what to do")
	cmd.Flags().BoolVar(&o.connections, "connections", false, "list the connections of this agent")
})

// hostsTimeout is how long the agent may wait for other hosts; nil: it chooses.
func (c *cli) hostsTimeout() *durationpb.Duration {
	if c.timeout == 0 {
		return nil
	}
	return durationpb.New(c.timeout)
}

// answerTimeout is the limit of an answer that needs those of other hosts. For them --timeout counts, and the agent has its usual
// time in addition.
func (c *cli) answerTimeout() time.Duration { return c.timeout + shortTime }

func (c *cli) runHosts(ctx context.Context, words []string, o hostsOptions) error {
	switch {
	case o.connections && len(words) > 0:
		return usagef("--connections is about this agent: leave out %s", words[0])
	case o.connections:
		return c.listConnections(ctx, o.long)
	case len(words) > 0:
		return c.hostsWith(ctx, words[0])
	}
	answer, err := askWithin(ctx, c.answerTimeout(), c.agent().Fleet.Hosts, &apiv1.HostsRequest{Timeout: c.hostsTimeout()})
	if err != nil {
		return err
	}
	hosts := answer.GetHosts()
	showEach(c, hosts, hostJSON, func() { c.printHosts(hosts, o) })
	return nil
}

// hostJSON is one host as hosts prints it for programs. What its report would say is only known if reports is true.
func hostJSON(h *apiv1.Host) any {
	r := h.GetReport()
	return map[string]any{
		"name": h.GetName(), "peer_id": h.GetPeerId(), "version": h.GetVersion(), "state": api.HostStateName(h.GetState()), "error": h.GetError(),
		"behind": h.GetBehind(), "reports": r != nil, "missing_entries": r.GetMissingEntries(), "entries": r.GetEntries(),
		"mirrors": r.GetMirrors(), "policy_serial": r.GetPolicySerial(), "alarms": messages(r.GetAlarms()), "more_alarms": r.GetMoreAlarms(),
		"invitations": append([]string{}, h.GetInvitations()...),
	}
}

func (c *cli) printHosts(hosts []*apiv1.Host, o hostsOptions) {
	head := []string{"HOST", "STATE", "BEHIND", "VERSION", "PROBLEM"}
	if o.long {
		head = slices.Insert(head, 3, "VALUES", "MIRRORS", "POLICY", "INVITATION")
	}
	var rows [][]string
	count := map[string]int{}
	for _, h := range hosts {
		count[api.HostStateName(h.GetState())]++
		rows = append(rows, c.hostRow(h, o))
	}
	wrappedTable(c.stdout, head, rows)
	if len(hosts) <= 3 {
		return
	}
	var parts []string
	for _, state := range []string{"ok", "behind", "alarm", "silent", "away"} {
		if count[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", count[state], state))
		}
	}
	c.note("%d hosts: %s", len(hosts), strings.Join(parts, ", "))
}

func (c *cli) hostRow(h *apiv1.Host, o hostsOptions) []string {
	shade := yellow
	switch h.GetState() {
	case apiv1.HostState_HOST_STATE_OK:
		shade = green
	case apiv1.HostState_HOST_STATE_ALARM:
		shade = red
	}
	row := []string{h.GetName(), c.stdout.paint(shade, api.HostStateName(h.GetState())), orDash(api.HostBehind(h)), orDash(h.GetVersion()),
		strings.Join(api.HostProblems(h, o.long), "\n")}
	if !o.long {
		return row
	}
	values, mirrors, policy := "-", "-", "-"
	if r := h.GetReport(); r != nil {
		values, mirrors, policy = strconv.FormatInt(r.GetEntries(), 10), strconv.FormatInt(r.GetMirrors(), 10), strconv.FormatUint(r.GetPolicySerial(), 10)
	}
	return slices.Insert(row, 3, values, mirrors, policy, orDash(strings.Join(h.GetInvitations(), ",")))
}

// hostsWith shows which hosts have the current values at and below a path.
func (c *cli) hostsWith(ctx context.Context, path string) error {
	prefix, err := c.cleanPrefix(path)
	if err != nil {
		return err
	}
	r, err := askWithin(ctx, c.answerTimeout(), c.agent().KV.Rollout, &apiv1.RolloutRequest{Path: prefix, Timeout: c.hostsTimeout()})
	if err != nil {
		return err
	}
	hosts := r.GetHosts()
	c.noteUnreadable(ctx, prefix, hosts)
	showEach(c, hosts, asMessage, func() { c.printProgress(ctx, c.stdout, hosts, true) })
	behind := 0
	for _, h := range hosts {
		if h.GetError() != "" || h.GetStored() != h.GetPaths() || !h.GetUnmirrored() && h.GetStage() != apiv1.Stage_STAGE_TRIGGERED {
			behind++
		}
	}
	if behind > 0 {
		return api.Errorf(api.CodeReplicas, "%d of %d agents are not done", behind, len(hosts))
	}
	return nil
}

// noteUnreadable names the members that are not asked because they have no right to read there. It prints nothing if the
// caller may not see the policy.
func (c *cli) noteUnreadable(ctx context.Context, prefix string, asked []*apiv1.HostProgress) {
	now, err := c.policy(ctx)
	if err != nil {
		return
	}
	policy := now.compiled()
	var names []string
	for _, key := range policy.Members() {
		if !slices.ContainsFunc(asked, func(h *apiv1.HostProgress) bool { return h.GetPeerId() == key.String() }) && !policy.MayReadPath(key, prefix) {
			names = append(names, policy.Alias(key))
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		c.note("not asked: %s: the policy gives no right to read %s", strings.Join(names, ", "), prefix)
	}
}

// alarmsOfLacking returns, by peer ID, the alarms of hosts that have not stored a write and give no reason, such as disk-full. Alarms
// with a subject are left out: they concern a mirror or a file, and those of this write would have been reported.
func (c *cli) alarmsOfLacking(ctx context.Context, hosts []*apiv1.HostProgress) map[string]string {
	alarms := map[string]string{}
	for _, h := range hosts {
		if h.GetStage() == 0 && h.GetError() == "" {
			alarms[h.GetPeerId()] = ""
		}
	}
	if len(alarms) == 0 {
		return nil
	}
	// Without an answer the table lacks only this explanation.
	fleet, _ := askWithin(ctx, waitSlack, c.agent().Fleet.Hosts, &apiv1.HostsRequest{Timeout: durationpb.New(time.Second)})
	for _, h := range fleet.GetHosts() {
		if _, lacks := alarms[h.GetPeerId()]; lacks {
			general := slices.DeleteFunc(h.GetReport().GetAlarms(), func(a *apiv1.Alarm) bool { return a.GetSubject() != "" })
			alarms[h.GetPeerId()] = strings.Join(api.HostProblems(&apiv1.Host{Report: &apiv1.HostReport{Alarms: general}}, false), "\n")
		}
	}
	return alarms
}

// printProgress writes a table with counts, or yes and no if there is only one path.
func (c *cli) printProgress(ctx context.Context, w io.Writer, hosts []*apiv1.HostProgress, versions bool) {
	head, rows := []string{"HOST", "STORED", "MIRRORED", "TRIGGERED", "PROBLEM"}, [][]string{}
	if versions {
		head = slices.Insert(head, 1, "VERSION")
	}
	alarms := c.alarmsOfLacking(ctx, hosts)
	for _, h := range hosts {
		count := func(n int64) string {
			switch {
			case h.GetStage() == 0 && h.GetVersion() == "" && h.GetError() != "":
				return "?"
			case h.GetPaths() > 1:
				return fmt.Sprintf("%d of %d", n, h.GetPaths())
			case n > 0:
				return "yes"
			}
			return "no"
		}
		row := []string{h.GetName(), count(h.GetStored()), count(h.GetMirrored()), count(h.GetTriggered()), cmp.Or(h.GetError(), alarms[h.GetPeerId()])}
		if h.GetUnmirrored() {
			row[2], row[3] = "no mirror", "-"
		}
		if versions {
			row = slices.Insert(row, 1, orDash(shortVersion(h.GetVersion())))
		}
		rows = append(rows, row)
	}
	table(w, head, rows)
}
