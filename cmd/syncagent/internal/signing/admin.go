package signing

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
)

// Admin signs policies and tokens for a network.
type Admin struct {
	*Network
	Key ed25519.PrivateKey

	file      string               // of Key, for messages
	cosigners []ed25519.PrivateKey // that also sign policies
	replaces  *Network             // before the handover that this admin makes, or nil
}

// AddAdminKeyFlag lets the user name the file of the key that signs policies and tokens. Empty means the one beside the configuration.
func AddAdminKeyFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "admin-key", "", "sign with the key in `FILE`; - is standard input")
}

// LoadAdmin reads the key that --admin-key names, and asks the agent for its network. It fails unless the key is a present admin's.
func LoadAdmin(ctx context.Context, env *cli.Env, file string) (*Admin, error) {
	n, err := FindNetwork(ctx, env)
	if err != nil {
		return nil, err
	}
	return n.Admin(file)
}

// Admin reads the key that --admin-key names. It fails unless the key is a present admin's.
func (n *Network) Admin(file string) (*Admin, error) {
	a, err := n.readKey(file)
	switch {
	case err != nil:
		return nil, err
	case n.noAgent != nil: // it may know of a handover
		return nil, n.noAgent
	case len(n.Admins.Keys()) > 0 && !n.Admins.Has(record.KeyOf(a.Key)):
		return nil, cli.Usagef("admin key %s: %s is no admin of this network", a.file, record.KeyOf(a.Key)).WithHint("%s", n.whoIsAdmin())
	}
	return a, nil
}

// TokenSigner is Admin for tokens. They need no agent, and a key with which the network was created may still sign one: a token gives
// its signer no right.
func (n *Network) TokenSigner(file string) (*Admin, error) {
	a, err := n.readKey(file)
	if err != nil {
		return nil, err
	}
	genesis, err := n.Genesis()
	if err != nil {
		return nil, err
	}
	if me := record.KeyOf(a.Key); !n.Admins.Has(me) && !slices.Contains(genesis.Admins, me) {
		return nil, cli.Usagef("admin key %s: the network was not created with %s, and it is no admin of this network now", a.file, me).
			WithHint("%s", n.whoIsAdmin())
	}
	return a, nil
}

func (n *Network) whoIsAdmin() string {
	hint := "the admins are " + acl.JoinKeys(n.Admins.Keys(), ", ")
	switch {
	case n.noAgent != nil:
		return hint + "; if they have handed the network over, start the agent first"
	case len(n.Admins.Followed()) > 0:
		return hint + ", by a handover"
	case n.Config != nil:
		return hint + ", as listed under admins in " + n.Config.Path()
	}
	return hint
}

func (n *Network) readKey(file string) (*Admin, error) {
	file, err := n.KeyFile(file)
	if err != nil {
		return nil, err
	}
	key, err := keys.Load(file)
	return &Admin{Network: n, Key: key, file: file}, NoAdminKey(file, err)
}

const hintNameKey = "name its file with --admin-key or " + cli.AdminKeyVariable

// KeyFile returns the file of --admin-key, or else the one beside the configuration.
func (n *Network) KeyFile(file string) (string, error) {
	switch {
	case file != "":
		return file, nil
	case n.Config == nil:
		return "", api.Errorf(api.CodeNoKeyFile, "no admin key").WithHint(hintNameKey)
	}
	return n.Config.AdminKeyFile(), nil
}

// NoAdminKey words the error of reading an admin key whose file is missing. Other errors stay as they are.
func NoAdminKey(file string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeNoKeyFile, "no admin key %s", file).WithHint(hintNameKey)
	}
	return err
}

// CheckBase fails unless an admin has signed the policy that a change starts from, which may be nil. Otherwise a stolen host could have any
// text signed, by calling it the policy in force.
func (a *Admin) CheckBase(base *acl.Signed) error {
	if base == nil {
		return nil
	}
	var own []record.PublicKey
	for _, key := range a.signers() {
		own = append(own, record.KeyOf(key))
	}
	if _, err := cmp.Or(a.replaces, a.Network).proven().Accept(base); err == nil || acl.Pin(a.ID, own).Signed(base) {
		return nil
	}
	return api.Errorf(api.CodeBadPolicy, "the agent's policy, serial %d, is signed by no key that is known here as an admin's", base.Serial).
		WithHint("if `admins` was changed by hand: restart the agent, and run this with a configuration that has these keys (--config)")
}

// SignPolicy signs the successor of base, which may be nil. It adds the handovers by which hosts find the present admins.
func (a *Admin) SignPolicy(text []byte, base *acl.Signed) []byte {
	admins := a.Admins
	if base != nil { // it may be newer than what the command began with
		admins, _ = admins.Follow(acl.Handovers(base.Text))
	}
	text = acl.WithHandovers(text, admins.Chain(base))
	for _, key := range a.signers() {
		text = acl.Sign(text, a.ID, key)
	}
	return text
}

func (a *Admin) signers() []ed25519.PrivateKey {
	return append([]ed25519.PrivateKey{a.Key}, a.cosigners...)
}

// Applied notes that a policy is in force: tokens name it, and a copy goes beside the configuration of a host that has a first policy.
// On any other host, the copy would let the agent found an empty network after it has lost its data.
func (a *Admin) Applied(env *cli.Env, signed []byte) {
	a.policy, _ = acl.ParseSigned(signed) // the agent has parsed it
	if a.Config == nil || !a.Config.hasFirstPolicy() {
		return
	}
	if err := userfile.Write(a.Config.PolicyFile(), signed, 0o644); err != nil {
		env.Note("the policy is in force, but the copy beside the configuration could not be written: %v", err)
	}
}
