package policyedit

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/agent/policy"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
)

// HandoverOptions are the flags of Handover.
type HandoverOptions struct {
	AdminKeys []string
	From, Out string
	CutOff    bool
	Loss      lossOptions
}

// Handover replaces the admin keys, or lists those that hosts trust.
func Handover(ctx context.Context, env *cli.Env, args []string, o HandoverOptions) error {
	if len(args) == 0 {
		env.IgnoredExcept("without KEY, the command lists the admin keys of the hosts")
		return listAdmins(ctx, env)
	}
	if o.Out != "" && o.From != "" {
		return cli.Usagef("the file of --out does not record --from").WithHint("the last admin who signs gives --from")
	}
	network, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return err
	}
	begun, err := readHandover(network, args)
	if err != nil {
		return err
	}
	to, signers, err := handoverKeys(network, args, begun, o.AdminKeys)
	if err != nil {
		return err
	}
	if slices.Equal(to, network.Admins.Keys()) {
		env.Note("nothing to change")
		unsigned := offerToSignOrders(ctx, env, network, args, signers, o)
		return cmp.Or(unsigned, awaitFollowers(ctx, env, network, false))
	}
	h, err := network.SignHandover(to, begun, signers)
	if err == nil {
		err = guardTwoKeys(env, h)
	}
	if err == nil && begun != nil {
		err = confirmHandover(ctx, env, *begun, o.Loss.yes)
	}
	switch {
	case err != nil:
		return err
	case o.Out != "":
		env.Ignored("with --out, the policy does not change", "cut-off", "keep", "drop")
		return writeHandover(env, network, h, o.Out)
	}
	admin, err := network.Successor(h, signers)
	if err != nil {
		return err
	}
	return completeHandover(ctx, env, admin, h, args, o)
}

// guardTwoKeys refuses a handover to exactly two keys. It only warns if the network has two already, or drops one of three: that key may
// be stolen, and must not stay until somebody has made another.
func guardTwoKeys(env *cli.Env, h acl.Handover) error {
	if len(h.To) != 2 {
		return nil
	}
	addsKey := slices.ContainsFunc(h.To, func(key record.PublicKey) bool { return !slices.Contains(h.From, key) })
	dropsOneOfThree := len(h.From) == 3 && !addsKey
	if len(h.From) != 2 && !dropsOneOfThree {
		return signing.RefuseTwoKeys("name it as a further KEY")
	}
	env.Warn(signing.TwoKeysRisk)
	env.Hint("add a third key for the safe with another handover, while you have both keys")
	return nil
}

// completeHandover puts a handover in force that has all its signatures.
func completeHandover(ctx context.Context, env *cli.Env, admin *signing.Admin, h acl.Handover, args []string, o HandoverOptions) error {
	good, err := lastGoodPolicy(ctx, env, admin, o.From)
	if err != nil {
		return err
	}
	if !o.CutOff {
		if err := checkFollowers(ctx, env, admin.Network, good); err != nil {
			return err
		}
	}
	report, err := signForSuccessor(ctx, env, admin, good, o.Loss)
	if err != nil {
		return err
	}
	env.Note("the admins are now %s", acl.JoinKeys(h.To, ", "))
	env.Note("make a new backup: earlier ones know only the earlier keys")
	published, err := services.ReadOutlines(ctx, env.Services())
	if err != nil {
		env.Warn("cannot tell whether there is a services file, which a new key must sign again: %v", err)
	}
	dropsKey := slices.ContainsFunc(h.From, func(key record.PublicKey) bool { return !admin.Admins.Has(key) })
	if dropsKey && len(published) > 0 {
		env.Note("new hosts refuse services that a replaced key has signed: run `syncagent services apply FILE` with a new key")
	}
	reportClosed(env, report.Closed, "a thief", "NEWKEY", false)
	if dropsKey {
		warnOfOpenInvitations(ctx, env)
	}
	unsigned := carryOrders(ctx, env, admin, args, o.From != "")
	err = cmp.Or(unsigned, awaitFollowers(ctx, env, admin.Network, !o.CutOff)) // the first error says what to repeat
	if !report.Unseen {
		return err
	}
	const cure = "to end them, run `" + repeatPolicy + "` on a host that may read everything" // a handover cannot be repeated
	if err == nil {
		return api.Errorf("partly", unseenMessage).WithHint(cure)
	}
	env.Warn(unseenMessage)
	env.Hint(cure)
	return err
}

// handoverKeys returns the new admins, ascending, and all private keys that the user gave. Begun may be nil.
func handoverKeys(network *signing.Network, args []string, begun *acl.Handover, files []string) (to []record.PublicKey, signers []ed25519.PrivateKey, err error) {
	if begun != nil {
		to, args = begun.To, nil
	}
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

// signForSuccessor puts the policy in force that carries the handover.
func signForSuccessor(ctx context.Context, env *cli.Env, admin *signing.Admin, good *acl.Signed, loss lossOptions) (policy.Report, error) {
	r := run{consent: consent{yes: loss.yes}, confirms: true}
	r.once = true // the admin has not seen a policy that came between, and it may be a thief's
	out, err := r.applyAs(ctx, env, admin, policy.Handover{Good: good, OnLoss: loss.onLoss()})
	return out.Report, err
}
