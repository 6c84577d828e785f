package signing

import (
	"crypto/ed25519"
	"errors"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// SignHandover signs a handover to other keys. Begun is the one that other admins have signed already, or nil. The result has at least
// one signature, and may need more.
func (n *Network) SignHandover(to []record.PublicKey, begun *acl.Handover, signers []ed25519.PrivateKey) (h acl.Handover, err error) {
	switch {
	case n.noAgent != nil:
		return h, n.noAgent
	case n.Admins.IsFixed():
		return h, cli.Usagef("this host follows no handover").WithHint("remove admins_fixed from its configuration, and restart the agent")
	}
	if begun == nil {
		h, err = n.Admins.HandOver(to, time.Now(), signers...)
	} else {
		h, err = n.Admins.Cosign(*begun, signers...)
	}
	switch {
	case errors.Is(err, acl.ErrStale):
		return h, api.Errorf(api.CodePrecondition, "%w", err).WithHint("begin a new one; %s", n.whoIsAdmin())
	case err != nil && !errors.Is(err, acl.ErrMinority):
		return h, cli.Usagef("%v", err)
	}
	for _, key := range signers {
		if me := record.KeyOf(key); !n.Admins.Has(me) && !slices.Contains(to, me) {
			return h, cli.Usagef("%s is no admin of this network, and none of the new keys", me).WithHint("%s", n.whoIsAdmin())
		}
	}
	if len(h.Signatures) == 0 {
		return h, cli.Usagef("%v", err).WithHint("name one with --admin-key; %s\n%s", n.whoIsAdmin(), hintLostKeys)
	}
	return h, nil
}

const hintLostKeys = "if too many are lost, write the new keys into admins on every host"

// Successor returns the admin who signs the policy that carries a handover. More than half of the present admins must have signed that.
// The signers must include a new admin: a handover to a key that nobody has would lock everybody out. They all sign the policy, so that
// agents of earlier releases take it and pass it on.
func (n *Network) Successor(h acl.Handover, signers []ed25519.PrivateKey) (*Admin, error) {
	if _, err := n.Admins.Cosign(h); err != nil {
		return nil, cli.Usagef("%v", err).
			WithHint("add --out FILE, and pass that file to the next admin; or repeat --admin-key for each key that you have\n%s\n%s", n.whoIsAdmin(), hintLostKeys)
	}
	i := slices.IndexFunc(signers, func(key ed25519.PrivateKey) bool { return slices.Contains(h.To, record.KeyOf(key)) })
	if i < 0 {
		return nil, cli.Usagef("one of the new keys must sign, to prove that you have it").
			WithHint("name its file in place of its peer ID, or add it with --admin-key; or add --out FILE, and pass that file to the owner of a new key")
	}
	admins, err := n.Admins.Follow([]acl.Handover{h})
	next := *n
	next.Admins = admins
	return &Admin{Network: &next, Key: signers[i], cosigners: signers, replaces: n}, err
}
