package signing

import (
	"context"
	"crypto/ed25519"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// DefaultTokenLife is how long a join token is valid without --expires.
const DefaultTokenLife = 30 * 24 * time.Hour

// WarnUnreachable warns if a token has no address at which other hosts can reach this one. That happens on a host without a network,
// as in the build of an image. cfg may be nil.
func WarnUnreachable(env *cli.Env, cfg LocalConfig, bootstrap []string) {
	if AnyRemote(bootstrap) || cfg != nil && cfg.onlyLoopback() {
		return
	}
	env.Warn("the token has no address at which other hosts reach this one")
	env.Hint("print another one with `syncagent token` when this host has its address, or name it on the others: syncagent join TOKEN --peer HOST:PORT")
}

// WarnUnproven warns of the pins of a token that rest only on the word of an agent or a backup. Keys that were pinned by hand do.
func WarnUnproven(env *cli.Env, pins []record.PublicKey, proven acl.Admins, signer record.PublicKey) {
	unproven := slices.DeleteFunc(slices.Clone(pins), func(k record.PublicKey) bool { return k == signer || proven.Has(k) })
	if len(unproven) > 0 {
		env.Warn("the token names admin keys to which no handover leads: %s; use it only if they are yours", acl.JoinKeys(unproven, ", "))
	}
}

// SignedToken is a join token with its signed text.
type SignedToken struct {
	*acl.Token
	Text string
}

// NewToken signs a join token, and warns if it may be of no use.
func (a *Admin) NewToken(ctx context.Context, env *cli.Env, life time.Duration, peers ...string) (SignedToken, error) {
	g, err := a.Genesis()
	if err != nil {
		return SignedToken{}, err
	}
	t, err := a.signToken(g, TokenAddresses(ctx, env, a.Config, peers), life)
	if err != nil {
		return t, err
	}
	WarnUnreachable(env, a.Config, t.Bootstrap)
	WarnUnproven(env, t.Admins, a.proven(), record.KeyOf(a.Key))
	return t, nil
}

// signToken signs a join token with the present admins and the policy in force.
func (a *Admin) signToken(g record.Genesis, addresses []string, life time.Duration) (SignedToken, error) {
	t := &acl.Token{Network: a.ID, Genesis: g, Admins: a.Admins.Keys(), Bootstrap: addresses, Expires: time.Now().Add(life)}
	if a.Admins.Signed(a.policy) {
		t.PolicySerial, t.PolicyHash = a.policy.Serial, a.policy.Hash
	}
	text, err := t.SignByAnyAdmin(a.Key)
	return SignedToken{t, text}, err
}

// FirstToken signs a join token for a network that is being created, and has no agent yet.
func FirstToken(g record.Genesis, key ed25519.PrivateKey, policy *acl.Signed, addresses []string, life time.Duration) (SignedToken, error) {
	founder := Admin{Network: &Network{ID: g.ID(), Admins: acl.Pin(g.ID(), g.Admins), policy: policy}, Key: key}
	return founder.signToken(g, addresses, life)
}
