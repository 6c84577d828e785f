package policyedit

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/sys/pause"
)

const (
	followWait  = 20 * time.Second // for hosts that answer, but have not followed yet
	followEvery = 200 * time.Millisecond
)

// followers sorts the names of hosts by what a handover does to them.
type followers struct {
	done    []string // trust the new keys
	pending []string // will, when the policy arrives
	silent  []string // did not answer, but have shown that their release can follow
	unable  []string // with the reason

	mayLag bool // a host that did not answer may be running with the earlier keys
}

// sortFollowers judges each host as the host itself would: by the keys that it trusts and the chain of handovers.
func sortFollowers(hosts []*apiv1.Host, network *signing.Network) (f followers) {
	want := network.Admins.Keys()
	for _, h := range hosts {
		trusted, _ := acl.ParsePeerIDs(h.GetReport().GetAdmins()) // a host that says nonsense cannot follow either
		now := acl.Pin(network.ID, trusted)
		then, _ := now.Follow(network.Chain())
		f.mayLag = f.mayLag || (!answers(h) && member{Host: h}.mayRun(false)) // one that was never met needs --cut-off, which gives it up
		switch {
		case !answers(h) && h.GetFollowsHandovers():
			f.silent = append(f.silent, h.GetName())
		case !answers(h):
			f.unable = append(f.unable, h.GetName()+": it does not answer, and has not shown that its release can follow")
		case len(trusted) == 0:
			f.unable = append(f.unable, h.GetName()+": its release is too old")
		case slices.Equal(now.Keys(), want):
			f.done = append(f.done, h.GetName())
		case h.GetReport().GetAdminsFixed():
			f.unable = append(f.unable, h.GetName()+": its configuration has admins_fixed")
		case !slices.Equal(then.Keys(), want):
			f.unable = append(f.unable, h.GetName()+": it trusts other keys, "+acl.JoinKeys(now.Keys(), ", "))
		default:
			f.pending = append(f.pending, h.GetName())
		}
	}
	return f
}

// answers reports whether a host was reached. The oldest releases answer without a report.
func answers(h *apiv1.Host) bool {
	return h.GetState() != apiv1.HostState_HOST_STATE_AWAY && h.GetState() != apiv1.HostState_HOST_STATE_SILENT
}

func askFollowers(ctx context.Context, env *cli.Env, network *signing.Network) (followers, error) {
	r, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
	return sortFollowers(r.GetHosts(), network), err
}

// membersUnder returns the hosts that an earlier policy with these named members admits. A thief's hosts are not among them. Those that a thief has put out are,
// and nothing is known of them.
func membersUnder(earlier *acl.File, members []acl.Identity, present []*apiv1.Host) (hosts []*apiv1.Host) {
	named, invitations := map[string]string{}, map[string]bool{}
	for _, m := range members {
		named[m.Key.String()] = m.Alias
	}
	for _, i := range earlier.Invitations() {
		invitations[i.Name] = true
	}
	for _, h := range present {
		_, stays := named[h.GetPeerId()]
		if stays || slices.ContainsFunc(h.GetInvitations(), func(name string) bool { return invitations[name] }) {
			hosts = append(hosts, h)
		}
		delete(named, h.GetPeerId())
	}
	for _, name := range slices.Sorted(maps.Values(named)) {
		hosts = append(hosts, &apiv1.Host{Name: name, State: apiv1.HostState_HOST_STATE_AWAY})
	}
	return hosts
}

// checkFollowers refuses a handover that would cut hosts off. Earlier is the text to which it goes back, or nil.
func checkFollowers(ctx context.Context, env *cli.Env, network *signing.Network, earlier *acl.Signed) error {
	r, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
	if err != nil {
		return err
	}
	hosts := r.GetHosts()
	if earlier != nil {
		then, err := env.AskPolicy(ctx, &apiv1.ShowRequest{Draft: earlier.Text})
		if err != nil {
			return err
		}
		hosts = membersUnder(earlier.File, then.Members(), hosts)
	}
	f := sortFollowers(hosts, network)
	if len(f.unable) == 0 {
		return nil
	}
	return api.Errorf(api.CodePrecondition, "nothing changed: a host that cannot follow gets no later policy or revocation:\n  %s", strings.Join(f.unable, "\n  ")).
		WithHint("start and upgrade them, retire them, or correct admins in their configurations; --cut-off goes on without them")
}

// awaitFollowers waits until the hosts that answer trust the new keys, and names all that do not. AllCould says that every host was able
// to follow just before the handover.
func awaitFollowers(ctx context.Context, env *cli.Env, network *signing.Network, allCould bool) error {
	began := time.Now()
	f, err := askFollowers(ctx, env, network)
	for err == nil && len(f.pending) > 0 && time.Since(began) < followWait && pause.For(ctx, followEvery) {
		f, err = askFollowers(ctx, env, network)
	}
	if err != nil {
		return err
	}
	env.Note("%d of %d hosts trust these keys", len(f.done), len(f.done)+len(f.pending)+len(f.silent)+len(f.unable))
	if len(f.unable) > 0 {
		env.Warn("%s", cli.Listed("these hosts get no later policy until they can follow", f.unable))
	}
	if len(f.silent) > 0 {
		env.Warn("%s", cli.Listed("these hosts did not answer; they follow when they are back", f.silent))
	}
	switch {
	case allCould && len(f.unable) > 0:
		return api.Errorf(api.CodePrecondition, "the handover is in force here, but not all hosts can follow it: another one may have been made at the same time").
			WithHint("`syncagent acl handover` shows whom each host trusts")
	case len(f.done) < 2 && (f.mayLag || len(f.pending) > 0):
		return api.Errorf(api.CodeReplicas, "the handover is in force on this host only: the others still trust the earlier keys").WithHint(hintRepeat)
	case len(f.pending) > 0:
		return api.Errorf(api.CodeTimeout, "%s", cli.Listed("the handover is in force here, but these hosts have not followed yet", f.pending)).
			WithHint("`syncagent acl handover` shows whom each host trusts")
	}
	return nil
}

// listAdmins prints the admin keys that each host trusts.
func listAdmins(ctx context.Context, env *cli.Env) error {
	r, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
	if err != nil {
		return err
	}
	cli.ShowTable(env, r.GetHosts(), func(h *apiv1.Host) any {
		return map[string]any{
			"name": h.GetName(), "peer_id": h.GetPeerId(), "answered": answers(h),
			"admins": append([]string{}, h.GetReport().GetAdmins()...), "fixed": h.GetReport().GetAdminsFixed(),
		}
	}, []string{"HOST", "TRUSTS"}, func(h *apiv1.Host) []string {
		trusts := strings.Join(h.GetReport().GetAdmins(), " ")
		switch {
		case !answers(h):
			trusts = "(no answer)"
		case trusts == "":
			trusts = "(too old to say, or to follow a handover)"
		case h.GetReport().GetAdminsFixed():
			trusts += " (fixed)"
		}
		return []string{h.GetName(), trusts}
	})
	return nil
}
