package policyedit

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
)

// HandoverOptions are the flags of Handover.
type HandoverOptions struct {
	AdminKeys []string
	From      string
	CutOff    bool
	Loss      lossOptions
}

// Handover replaces the admin keys, or lists those that hosts trust.
func Handover(ctx context.Context, env *cli.Env, args []string, o HandoverOptions) error {
	if len(args) == 0 {
		env.IgnoredExcept("without KEY, the command lists the admin keys of the hosts")
		return listAdmins(ctx, env)
	}
	network, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return err
	}
	to, signers, err := handoverKeys(network, args, o.AdminKeys)
	if err != nil {
		return err
	}
	if slices.Equal(to, network.Admins.Keys()) {
		env.Note("nothing to change")
		return thenAwaitFollowers(ctx, env, network, offerToSignOrders(ctx, env, network, args, signers, o))
	}
	removesKey := slices.ContainsFunc(network.Admins.Keys(), func(key record.PublicKey) bool { return !slices.Contains(to, key) })
	admin, err := network.Successor(to, signers)
	if err != nil {
		return err
	}
	good, err := lastGoodPolicy(ctx, env, admin, o.From)
	if err != nil {
		return err
	}
	if !o.CutOff {
		if err := checkFollowers(ctx, env, admin.Network, good); err != nil {
			return err
		}
	}
	closed, err := signForSuccessor(ctx, env, admin, good, o.Loss)
	if err != nil {
		return err
	}
	env.Note("the admins are now %s", acl.JoinKeys(to, ", "))
	env.Note("make a new backup: earlier ones know only the earlier keys")
	published, err := services.ReadOutlines(ctx, env.Services())
	if err != nil {
		env.Warn("cannot tell whether there is a services file, which a new key must sign again: %v", err)
	}
	if len(published) > 0 {
		env.Note("new hosts refuse services that a replaced key has signed: run `syncagent services apply FILE` with a new key")
	}
	reportClosed(env, closed, "a thief", "NEWKEY", false)
	if removesKey {
		warnOfOpenInvitations(ctx, env)
	}
	return thenAwaitFollowers(ctx, env, admin.Network, carryOrders(ctx, env, admin, args, o.From != ""))
}

// thenAwaitFollowers reports on the hosts even if an earlier step has failed. That step's error comes first: it says what to repeat.
func thenAwaitFollowers(ctx context.Context, env *cli.Env, network *signing.Network, failed error) error {
	err := awaitFollowers(ctx, env, network)
	return cmp.Or(failed, err)
}

// handoverKeys returns the new admins, ascending, and all private keys that the user gave.
func handoverKeys(network *signing.Network, args, files []string) (to []record.PublicKey, signers []ed25519.PrivateKey, err error) {
	for _, word := range args {
		if id, err := record.ParsePublicKey(word); err == nil {
			to = append(to, id)
			continue
		}
		key, err := keys.Load(word)
		if api.CodeOf(err) == api.CodeNoKeyFile {
			return nil, nil, cli.Usagef("%s is neither a key file nor a peer ID", word).WithHint("`syncagent id new --out FILE` makes a key, and prints its peer ID")
		}
		if err != nil {
			return nil, nil, err
		}
		to, signers = append(to, record.KeyOf(key)), append(signers, key)
	}
	to = acl.Pin(network.ID, to).Keys()
	if slices.Equal(to, network.Admins.Keys()) {
		return to, signers, nil
	}
	if len(files) == 0 {
		files = []string{""}
	}
	for _, given := range files {
		file, err := network.KeyFile(given)
		if err != nil {
			return nil, nil, err
		}
		all, err := keys.LoadAll(file)
		if err != nil {
			return nil, nil, signing.NoAdminKey(file, err)
		}
		signers = append(signers, all...)
	}
	return to, signers, nil
}

// lastGoodPolicy returns the text that --from names, or nil without that flag.
func lastGoodPolicy(ctx context.Context, env *cli.Env, admin *signing.Admin, from string) (*acl.Signed, error) {
	if from == "" {
		return nil, nil
	}
	chosen, err := ChoosePolicy(ctx, env, []string{from})
	if err != nil {
		return nil, err
	}
	good, err := acl.ParseSigned(chosen.GetSigned())
	if err != nil {
		return nil, err
	}
	return good, admin.CheckBase(good)
}

// signForSuccessor puts the policy in force that carries the handover. If there is a good text, it goes back to that, and retires
// and returns its open invitations: a thief may have them.
func signForSuccessor(ctx context.Context, env *cli.Env, admin *signing.Admin, good *acl.Signed, loss lossOptions) (closed []acl.Invitation, err error) {
	err = applyAs(ctx, env, admin, guardLoss(env, loss), ofTextInForce(func(p *change) ([]byte, error) {
		p.handsOver = true
		p.once = true // the admin has not seen a policy that came between, and it may be a thief's
		if err := refuseHostKeys(p.now, admin.Admins); err != nil {
			return nil, err
		}
		if good == nil {
			return p.now.Text, nil
		}
		log, err := askLog(ctx, env)
		if err != nil {
			return nil, err
		}
		text, err := p.startAfresh(ctx, env, good, log)
		if err != nil {
			return nil, err
		}
		closed = OpenInvitations(good.File)
		return p.closeInvitations(ctx, env, text, closed)
	}))
	return closed, err
}

// refuseHostKeys fails if a new admin key is the identity of a host. Whoever takes over that host would control the network.
func refuseHostKeys(now *cli.Policy, admins acl.Admins) error {
	followed := admins.Followed()
	for _, key := range admins.Keys() {
		if now.Member(key) && !slices.Contains(followed[len(followed)-1].From, key) {
			return cli.Usagef("%s is the key of the host %s", key, now.All.AliasOf(key)).WithHint("make a key for the admin alone: syncagent id new --out FILE")
		}
	}
	return nil
}

// startAfresh goes back to an earlier text, and lists what that undoes. The new text has no parent, so a thief cannot hold it off by
// signing policies all the time, nor by using up the serials. The lasting lines that a remaining key has signed since then survive.
func (p *change) startAfresh(ctx context.Context, env *cli.Env, good *acl.Signed, log []LoggedText) ([]byte, error) {
	if good.Hash != p.now.Hash && p.admins.Signed(p.now.Signed) {
		return nil, cli.Usagef("--from cannot drop %s: a key that stays has signed it", NameOf(p.now.Signed)).
			WithHint("leave the stolen key out of the new ones; or undo the change with `syncagent acl revert`")
	}
	p.fresh, p.origin = true, good.File
	texts := append([]*acl.Signed{p.now.Signed}, p.others...)
	p.untrusted = slices.Concat(p.untrusted, slices.DeleteFunc(texts, p.admins.Signed))
	p.others = slices.DeleteFunc(slices.Clone(p.others), func(text *acl.Signed) bool { return !p.admins.Signed(text) })
	p.others = append(p.others, good) // for the history
	for _, t := range log {
		if t.Serial > good.Serial && p.now.Descends(t.Signed) && p.admins.Signed(t.Signed) {
			p.others, p.forks = append(p.others, t.Signed), append(p.forks, t.Signed)
		}
	}
	if p.serial > acl.MaxSerial/2 {
		p.serial = acl.MaxSerial / 4
	}
	now := p.now.File
	p.warn("this changes the policy in force", acl.Changes(now, good.File))
	return p.keepFormer(ctx, env, acl.SetHeader(good.Text, p.network, p.serial), acl.File{Identities: now.Identities, Former: now.Former, Retired: now.Retired})
}
