package config

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/text/secret"
	"syncagent/internal/text/usertext"
)

// A host gets into its network with a token, an identity, and perhaps an invitation and a first policy. `syncagent join` puts them into
// files beside the configuration. The one file of a fleet has all but the identity as settings. Here both forms are read.

const (
	maxTokenBytes = 64 << 10
	hidden        = "(secret)" // stands for an invitation wherever settings are shown
)

// Invitation is the key that admits a host.
type Invitation struct {
	Key   ed25519.PrivateKey
	Token *acl.Token // that came with the key; nil for the file of `syncagent join`, which has only the key
}

// SetsInvitation reports whether a setting has or names an invitation.
func (c *Config) SetsInvitation() bool { return c.Invitation != "" || c.InvitationPath != "" }

// ReadInvitation returns the invitation of this host. If there is none, or its file is gone, the error wraps fs.ErrNotExist.
func (c *Config) ReadInvitation() (Invitation, error) {
	switch {
	case c.Invitation != "":
		return c.ParseInvitation(c.Invitation)
	case c.InvitationPath == "":
		key, err := keys.Load(c.InvitationFile())
		return Invitation{Key: key}, err
	}
	var i Invitation
	text, err := usertext.ReadFile(c.InvitationPath, maxTokenBytes)
	if err == nil {
		i, err = c.ParseInvitation(string(text))
	}
	if err != nil {
		return i, &api.Error{Code: api.CodeBadConfig, Err: err, Message: fmt.Sprintf("invitation_file %s: %v", c.InvitationPath, ioerr.Reason(err)),
			Hint: "the file holds what `syncagent acl invite` prints, and the agent's user must be able to read it"}
	}
	return i, nil
}

// ParseInvitation reads the text of an invitation to this network. No error quotes it.
func (c *Config) ParseInvitation(text string) (Invitation, error) {
	token, _, key, err := acl.ParseInvitation(text)
	switch {
	case err != nil:
		return Invitation{}, err
	case key == nil:
		return Invitation{}, errors.New("this is a token, which admits no host; `syncagent acl invite` prints an invitation")
	}
	return Invitation{Key: key, Token: token}, c.checkNetworkOf(token)
}

func (c *Config) checkNetworkOf(t *acl.Token) error {
	switch {
	case c.Network == "":
		return fmt.Errorf("it needs these settings too: network: %s, admins: [%s]", t.Network, acl.JoinKeys(t.Admins, ", "))
	case t.Network.String() != c.Network:
		return fmt.Errorf("it is for network %s, not for that of this file", t.Network)
	}
	return nil
}

// ReadFirstPolicy returns the signed policy for an agent that has none, and where it is from. If there is none, the error wraps
// fs.ErrNotExist. The file comes first: commands keep a copy of their last policy there.
func (c *Config) ReadFirstPolicy() (text []byte, from string, err error) {
	text, err = os.ReadFile(c.PolicyFile())
	usable := err == nil && c.checkPolicy(text) == nil
	if c.FirstPolicy != "" && !usable {
		return []byte(c.FirstPolicy), "first_policy in " + c.File, nil
	}
	return text, c.PolicyFile(), err
}

// checkPolicy returns why an agent with these settings would refuse a text.
func (c *Config) checkPolicy(text []byte) error {
	pins, err := c.Pins()
	if err != nil {
		return errors.New("it needs valid settings network and admins")
	}
	signed, err := acl.ParseSigned(text)
	if err == nil {
		_, err = pins.Accept(signed)
	}
	return err
}

// MakeIdentity creates the identity of a host that has none, if a setting has an invitation to admit it. It reports whether it did.
func (c *Config) MakeIdentity() (made bool, err error) {
	if _, err := os.Lstat(c.IdentityFile()); !errors.Is(err, fs.ErrNotExist) || !c.SetsInvitation() {
		return false, nil
	}
	if _, err := c.ReadInvitation(); err != nil {
		return false, err
	}
	_, err = keys.Create(c.IdentityFile())
	switch {
	case errors.Is(err, fs.ErrExist): // another process was faster
		return false, nil
	case err != nil:
		return false, &api.Error{Code: api.CodeNoKeyFile, Err: err, Message: fmt.Sprintf("make the identity %s: %v", c.IdentityFile(), ioerr.Reason(err)),
			Hint: "run `syncagent config prepare` as root, or put the configuration into a directory that the agent may write"}
	}
	return true, nil
}

// WithoutSecrets returns the settings as they may be shown.
func (c Config) WithoutSecrets() Config {
	if c.Invitation != "" {
		c.Invitation = hidden
	}
	return c
}

// FileMode returns the mode for a new file with these settings.
func (c *Config) FileMode() fs.FileMode {
	if c.Invitation != "" {
		return 0o600
	}
	return 0o644
}

// ExposedInvitation returns the file that has the invitation if every user can read it, and otherwise nothing.
func (c *Config) ExposedInvitation() string {
	file := c.InvitationPath
	if c.Invitation != "" {
		file = c.File
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm()&0o004 == 0 {
		return ""
	}
	return file
}

func (c *Config) checkAdmission(k *check) {
	if c.Invitation != "" && c.InvitationPath != "" {
		k.add("invitation_file", "there is an invitation in this file too: remove one of the two")
	}
	if c.Invitation != "" {
		if _, err := c.ParseInvitation(c.Invitation); err != nil {
			k.add("invitation", "%v", err)
		}
	}
	if c.NetworkToken != "" {
		c.checkNetworkToken(k)
	}
	if c.FirstPolicy == "" {
		return
	}
	// A host that has a policy needs no first one, and must start after admins was changed by hand.
	if c.checkPolicy([]byte(c.FirstPolicy)) != nil {
		k.missing("first_policy", errors.New("no key in admins has signed this text for this network: undo any edit, or remove the setting; "+
			"`syncagent acl apply` changes the policy"))
	}
}

func (c *Config) checkNetworkToken(k *check) {
	if secret.CheckFileName(c.NetworkToken) != nil {
		k.add("network_token", "this is a secret: an invitation belongs into the setting invitation")
		return
	}
	token, err := acl.ParseToken(c.NetworkToken)
	if err == nil {
		err = c.checkNetworkOf(token)
	}
	if err != nil {
		k.add("network_token", "%v", err)
	}
}
