//go:build linux && !client

package datacmd

import (
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/backup"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
)

// This file has what restore-backup signs with the admin key.

const hintNewAdmin = "if the backup is older than your admin key, give that key with --admin-key, and add --new-admin"

// errMaybeInvited is wrapped if the text does not name this host. Only the blocks of the backup say whether an invitation admits it.
var errMaybeInvited = errors.New("the host may have come by an invitation")

// freshToken signs the token in a backup again: it may have expired, and name admins that have been replaced.
func freshToken(env *cli.Env, b *backup.Backup, o restoreBackupOptions) (string, error) {
	t, err := acl.ParseToken(b.Head.Token)
	if err != nil {
		return "", api.Errorf("bad_token", "token in the backup: %w", err)
	}
	key, err := keys.Load(o.adminKey)
	if err != nil {
		return "", err
	}
	admins, err := b.Admins()
	if err != nil {
		return "", err
	}
	me := record.KeyOf(key)
	proven, _ := b.Policies(acl.Pin(t.Network, t.Admins))
	t.Admins, t.Expires = admins.Keys(), time.Now().Add(signing.DefaultTokenLife)
	switch {
	case o.newAdmin && !admins.Has(me):
		t.Admins = []record.PublicKey{me}
	case !admins.Has(me) && !slices.Contains(t.Genesis.Admins, me):
		return "", cli.Usagef("admin key %s: %s is no admin in the backup; its admins are %s", o.adminKey, me, acl.JoinKeys(admins.Keys(), ", ")).
			WithHint("%s", hintNewAdmin)
	default:
		signing.WarnUnproven(env, t.Admins, proven, me)
	}
	return t.SignByAnyAdmin(key)
}

// admittingPolicy returns a policy that this host trusts and that admits it, or nil if the backup has one.
func admittingPolicy(env *cli.Env, cfg config.Config, b *backup.Backup, self record.PublicKey, o restoreBackupOptions) ([]byte, error) {
	pins, err := cfg.Pins()
	if err != nil {
		return nil, err
	}
	admins, texts := b.Policies(pins)
	network, err := signing.NetworkOf(cfg, admins)
	if err != nil {
		return nil, err
	}
	trusted := len(texts) > 0
	if !trusted && o.newAdmin {
		before, err := b.Admins()
		if err != nil {
			return nil, err
		}
		_, texts = b.Policies(before)
	}
	now := acl.Effective(texts)
	if now == nil {
		return nil, api.Errorf(api.CodeBadPolicy, "no policy in the backup is signed by one of the admins in %s", cfg.File).
			WithHint("set admins there to those of the network; %s", hintNewAdmin)
	}
	host := restoredHost(cfg, now.File, self)
	inBackup := acl.Compile(network.ID, now, texts) // no agent runs yet
	if inBackup.Revoked(self) {
		return nil, api.Errorf(api.CodeDenied, "a policy in the backup has revoked this host, %s", host).WithHint("remove its identity.key, and restore again with --admin-key FILE")
	}
	member := inBackup.Member(self)
	if member && trusted {
		warnOfOtherAdmin(env, network, o.adminKey)
		return nil, nil
	}
	admin, err := network.Admin(o.adminKey)
	keyExpected := o.adminKey != "" && !env.HasDefaultAdminKey()
	if !keyExpected && api.CodeOf(err) == api.CodeNoKeyFile {
		denied := api.Errorf(api.CodeDenied, "the backup's policy does not admit this host, %s", host).
			WithHint("admit it with --admin-key FILE, or restore the identity.key of an admitted host")
		if !inBackup.Known(self) && len(now.File.Invitations()) > 0 {
			denied.Err = errMaybeInvited
		}
		return nil, denied
	}
	if err != nil {
		return nil, err
	}
	text := now.Text
	if !member {
		text, err = admitted(env, now, host, o.group)
		if err != nil {
			return nil, err
		}
	}
	forks := acl.Forks(now, texts)
	if !trusted {
		text, err = takeOver(env, text, now, texts)
		if err != nil {
			return nil, err
		}
	} else if len(forks) > 0 {
		env.Warn("the backup has a change of the policy that was never merged: `syncagent acl log` lists it when the agent runs")
	}
	// With a parent, the text cannot pass for the successor of later policies, which other hosts may still have.
	serial := nextSerial(env, cfg, now)
	text = acl.SetLineage(acl.SetHeader(text, network.ID, serial), acl.NextLineage(now, serial, rand.Text(), nil, forks))
	return admin.SignPolicy(text, now), nil
}

// restoredHost returns the identity under which a restore admits this host. With an invitation it gets a full name: if it has its old key,
// that keeps its {self} paths, and otherwise it can replace the lost host of its name.
func restoredHost(cfg config.Config, policy *acl.File, self record.PublicKey) acl.Identity {
	if alias := policy.AliasOf(self); alias != "" {
		return acl.Identity{Alias: alias, Key: self}
	}
	if cfg.SetsInvitation() || userfile.IsRegular(cfg.InvitationFile()) {
		return acl.Identity{Alias: acl.GuestAlias(cfg.AgentName(), self), Key: self}
	}
	return acl.Identity{Alias: cfg.AgentName(), Key: self}
}

// warnOfOtherAdmin warns if the restored host will not trust the key of --admin-key, although it needs no signature.
func warnOfOtherAdmin(env *cli.Env, network *signing.Network, adminKey string) {
	if adminKey == "" {
		return
	}
	if _, err := network.Admin(adminKey); err != nil {
		env.Warn("%v", err)
		env.Hint("this host trusts %s; if the backup is older than a handover, write the present keys into admins in %s, and restore again with --new-admin",
			acl.JoinKeys(network.Admins.Keys(), ", "), network.Config.Path())
	}
}

func admitted(env *cli.Env, now *acl.Signed, host acl.Identity, group string) ([]byte, error) {
	text, findings, err := policy.AdmitText(now, host, group)
	policyedit.Show(env, findings...)
	if err == nil && text == nil {
		err = api.Errorf(api.CodeDenied, "the backup's policy names this host, but does not let it replicate").
			WithHint("add it to a group with the peer operation: --group @NAME")
	}
	return text, err
}

// takeOver prepares the policy of replaced admins for the signature of a new one. Their texts will not count, so it gets the
// revocations of all of them, and the retirements and kept versions of their forks.
func takeOver(env *cli.Env, text []byte, now *acl.Signed, texts []*acl.Signed) (_ []byte, err error) {
	forks := acl.Forks(now, texts)
	for _, other := range texts {
		from := &acl.File{Revoked: other.File.Revoked}
		if slices.Contains(forks, other) {
			from = other.File
			env.Warn("policy %d of the backup was never merged: its rules are lost", other.Serial)
		}
		text, _, err = acl.Inherit(text, from)
		if err != nil {
			return nil, err
		}
	}
	file, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	if lines := new(acl.File).Lacks(file).Describe(); len(lines) > 0 {
		env.Warn("%s", cli.Listed("this key signs for the first time what another admin key has added", lines))
	}
	env.Warn("the new admin key signs policy %d of the backup, which an earlier key has signed; later changes, also revocations, are not in it", now.Serial)
	env.Hint("review it with `syncagent acl show` before you admit other hosts")
	return text, nil
}

// nextSerial is also above the serial of the join token, because this host accepts no older policy.
func nextSerial(env *cli.Env, cfg config.Config, now *acl.Signed) uint64 {
	t, err := signing.LoadToken(cfg)
	if err != nil || t.PolicySerial <= now.Serial {
		return now.Serial + 1
	}
	env.Warn("the network had policy %d, and the backup has only %d: once this agent starts, it replaces the later rules on all hosts", t.PolicySerial, now.Serial)
	env.Hint("if other hosts still run, do not start it: remove its data directory, and admit it there with `syncagent acl admit`")
	return t.PolicySerial + 1
}
