package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
	"syncagent/internal/unary"
)

// WaitSlack is the time that an agent has for its answer, in addition to the time that it waits for other hosts.
const WaitSlack = 5 * time.Second

// FindPeer returns the peer with an alias, a name or an ID that ends in word. An alias in the policy wins over the name that a peer
// gives itself.
func FindPeer(peers []*apiv1.Peer, word string) (*apiv1.Peer, error) {
	var names []acl.Identity
	for _, p := range peers {
		if key, err := record.ParsePublicKey(p.GetPeerId()); err == nil {
			names = append(names, acl.Identity{Alias: p.GetAlias(), Key: key})
			if !slices.ContainsFunc(peers, func(o *apiv1.Peer) bool { return o.GetAlias() == p.GetName() }) {
				names = append(names, acl.Identity{Alias: p.GetName(), Key: key})
			}
		}
	}
	key, err := acl.Find(word, names)
	if err != nil {
		return nil, api.Errorf(api.CodeNotFound, "%w", err).WithHint("`syncagent hosts` lists them")
	}
	i := slices.IndexFunc(peers, func(p *apiv1.Peer) bool { return p.GetPeerId() == key.String() })
	if i < 0 || onlyBeginsLike(peers[i], word) {
		return nil, api.Errorf(api.CodeNotFound, "no peer %s", word).WithHint("`syncagent hosts` lists them")
	}
	return peers[i], nil
}

// ChoosePeer is FindPeer with a warning if other hosts have that name too, as after a reinstallation.
func (env *Env) ChoosePeer(peers []*apiv1.Peer, word string) (*apiv1.Peer, error) {
	chosen, err := FindPeer(peers, word)
	if err != nil {
		return nil, err
	}
	var others []string
	for _, p := range peers {
		id := acl.Identity{Alias: cmp.Or(p.GetAlias(), p.GetName())}
		if p != chosen && id.MayBeCalled(word) && !onlyBeginsLike(p, word) {
			others = append(others, id.Alias)
		}
	}
	if len(others) > 0 {
		env.Warn("%d hosts are called %s: this takes %s, and not %s", len(others)+1, word, cmp.Or(chosen.GetAlias(), chosen.GetName()), Some(others))
		env.Hint("give the full name; if the host was reinstalled: syncagent acl admit %s --replace", shell.Quote(word))
	}
	return chosen, nil
}

// onlyBeginsLike reports whether a word is the long name of another host than p. The policy has only the beginning of such a name.
func onlyBeginsLike(p *apiv1.Peer, word string) bool {
	const kept = record.MaxHeartbeatName
	name := p.GetName()
	return len(word) > kept && word != name && word != p.GetAlias() && strings.HasPrefix(name, word[:kept])
}

// ProgressTable are the options of PrintHostProgress.
type ProgressTable struct {
	UpTo      apiv1.Stage // a host that has reached it was not followed any further, so what it lacked then is unknown
	Versions  bool        // add the columns VERSION and LIVE
	Outputs   bool        // add to the problem of a host what its failed command printed
	CauseOnce bool        // see CauseOnce; only for a terminal, because scripts may search the row of any host for the cause
	Width     int         // of the terminal; 0: each host has one line
}

// PrintHostProgress writes a table of how many paths each host has stored, mirrored and triggered. For a single path it says yes or
// no.
func (env *Env) PrintHostProgress(ctx context.Context, w io.Writer, hosts []*apiv1.HostProgress, table ProgressTable) {
	head, rows := []string{"HOST", "STORED", "MIRRORED", "TRIGGERED", "PROBLEM"}, [][]string{}
	if table.Versions {
		head = []string{"HOST", "VERSION", "STORED", "MIRRORED", "TRIGGERED", "LIVE", "PROBLEM"}
	}
	alarms, problems := env.alarmsOfLacking(ctx, hosts), ProblemsOf(hosts)
	if table.CauseOnce {
		CauseOnce(problems)
	}
	for i, h := range hosts {
		output := h.GetActivity().GetOutput()
		if table.Outputs && h.GetError() != "" && output != "" {
			problems[i].Text += ": " + output
		}
		count := func(stage apiv1.Stage, n int64) string {
			switch {
			case h.GetStage() == 0 && h.GetVersion() == "" && h.GetError() != "":
				return "?"
			case stage > table.UpTo && h.GetStage() >= table.UpTo && n < h.GetPaths():
				return "?"
			case h.GetPaths() > 1:
				return fmt.Sprintf("%d of %d", n, h.GetPaths())
			case n > 0:
				return "yes"
			}
			return "no"
		}
		row := []string{
			h.GetName(),
			count(apiv1.Stage_STAGE_STORED, h.GetStored()),
			count(apiv1.Stage_STAGE_MIRRORED, h.GetMirrored()),
			count(apiv1.Stage_STAGE_TRIGGERED, h.GetTriggered()),
			cmp.Or(problems[i].Text, h.GetWaiting(), alarms[h.GetPeerId()]),
		}
		if h.GetUnmirrored() {
			row[2], row[3] = "no mirror", "-"
		}
		if table.Versions {
			row = slices.Insert(row, 4, liveCell(h))
			row = slices.Insert(row, 1, OrDash(ShortVersion(h.GetVersion())))
		}
		rows = append(rows, row)
	}
	FittedTable(w, head, rows, table.Width)
}

// liveCell returns the version that the files of a host have.
func liveCell(h *apiv1.HostProgress) string {
	if h.Live == nil && !h.GetUnmirrored() {
		return "?"
	}
	return OrDash(ShortVersion(h.GetLive()))
}

// Readers returns the peer IDs of the members that may read a path. The policy must have the rights at that path.
func Readers(policy *Policy, path string) (ids []string) {
	for _, host := range policy.Members() {
		if policy.May(host.Key, acl.Read, path) {
			ids = append(ids, host.Key.String())
		}
	}
	return ids
}

// NonReaders returns the sorted names of the members that were not asked about a prefix, and may not read it. The policy must have the
// rights at the prefix.
func NonReaders(policy *Policy, prefix string, asked []*apiv1.HostProgress) (names []string) {
	for _, host := range policy.Members() {
		wasAsked := slices.ContainsFunc(asked, func(h *apiv1.HostProgress) bool { return h.GetPeerId() == host.Key.String() })
		if !wasAsked && !policy.May(host.Key, acl.Read, prefix) {
			names = append(names, host.Alias)
		}
	}
	slices.Sort(names)
	return names
}

// ProblemsOf returns the error of each host, which may be empty.
func ProblemsOf(hosts []*apiv1.HostProgress) (problems []Problem) {
	for _, h := range hosts {
		problems = append(problems, Problem{Host: h.GetName(), Text: h.GetError(), Reason: reasons.Of(h.GetReason())})
	}
	return problems
}

// alarmsOfLacking returns, by peer ID, the alarms of hosts that have not stored a write and give no reason, such as disk-full. Alarms
// with a subject are left out: they concern a mirror or a file, and those of this write would have been reported.
func (env *Env) alarmsOfLacking(ctx context.Context, hosts []*apiv1.HostProgress) map[string]string {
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
	fleet, _ := unary.Call(ctx, WaitSlack, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{Timeout: durationpb.New(time.Second)})
	for _, h := range fleet.GetHosts() {
		if _, lacks := alarms[h.GetPeerId()]; lacks {
			general := slices.DeleteFunc(h.GetReport().GetAlarms(), func(a *apiv1.Alarm) bool { return a.GetSubject() != "" })
			alarms[h.GetPeerId()] = strings.Join(api.HostProblems(&apiv1.Host{Report: &apiv1.HostReport{Alarms: general}}, false), "\n")
		}
	}
	return alarms
}
