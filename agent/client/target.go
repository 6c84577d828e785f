package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/keys"
	"syncagent/internal/text/secret"
)

// Target says where an agent is, and with which files client and agent prove to each other who they are.
type Target struct {
	// Address is the path of a socket, or an http or https URL. Cert, Key and CA are for https.
	Address string
	// Cert and Key are files of the client's certificate, in PEM form. Without Cert, Key is an identity key, and a
	// certificate is made of it. The client signs its writes with an identity key; for any other key, the agent signs.
	Cert, Key string
	// CA is a file of the authorities that may sign for the agent; empty: those of the system.
	CA string
	// Network is the ID of the agent's network. If the agent belongs to another, every call fails with a NetworkError, and changes
	// nothing. Empty means any network.
	Network string
}

// socket reports whether the target is a unix socket.
func (t Target) socket() bool { return !strings.Contains(t.Address, "://") }

// shown returns the address for a message, without a user and a password.
func (t Target) shown() string {
	scheme, rest, _ := strings.Cut(t.Address, "://")
	return scheme + "://" + rest[strings.LastIndexByte(rest, '@')+1:]
}

// base returns scheme and host of a URL.
func (t Target) base() (*url.URL, error) {
	u, err := url.Parse(t.Address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil {
		return nil, api.Errorf(api.CodeBadRequest, "server %s: want https://HOST:PORT", t.shown())
	}
	if u.Scheme == "http" && (t.Cert != "" || t.Key != "" || t.CA != "") {
		return nil, api.Errorf(api.CodeBadRequest, "server %s: certificates need https://", t.shown())
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// tls returns what a connection by https needs. The files are read for each new one, so that a certificate can be renewed
// while the client runs.
func (t Target) tls() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS13}
	if t.CA != "" {
		authorities, err := keys.Certificates(t.CA)
		if err != nil {
			return nil, &api.Error{Code: api.CodeBadRequest, Message: fmt.Sprintf("authority of servers: %v", err), Hint: "name it with --ca", Err: err}
		}
		c.RootCAs = x509.NewCertPool()
		for _, a := range authorities {
			c.RootCAs.AddCert(a)
		}
	}
	if _, err := t.certificate(); err != nil {
		return nil, err
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return t.certificate() }
	return c, nil
}

// certificate reads the client's.
func (t Target) certificate() (*tls.Certificate, error) {
	switch {
	case t.Key == "":
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "an agent by https wants to know who calls",
			Hint: "--key-file names an identity key, --cert and --key-file a certificate (syncagent cert client)"}
	case t.Cert == "":
		key, err := keys.Load(t.Key)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, api.ErrorOf(err).WithHint("check the name in --key-file; `syncagent id new` makes a key, which an admin has to admit")
		}
		if err != nil {
			return nil, err
		}
		c, err := keys.TimelessCertificate(key)
		return &c, err
	}
	if err := keys.CheckMode(t.Key); err != nil {
		e := api.Errorf(api.CodeBadKeyFile, "key file: %w", err)
		if !errors.Is(err, secret.ErrNotAName) {
			e.Hint = secret.ExposedHint(t.Key)
		}
		return nil, e
	}
	c, err := keys.Pair(t.Cert, t.Key)
	if err != nil {
		return nil, &api.Error{Code: api.CodeBadKeyFile, Message: fmt.Sprintf("certificate of the client: %v", err),
			Hint: "--cert and --key-file must name a pair in PEM form", Err: err}
	}
	return &c, nil
}

// DialNetwork is DialTargets for all agents of a network that serve the API by TLS. It finds them by asking the first of
// targets that answers, and calls them with the files of the first target. That must name a CA: a member could send the client to
// any address, and a public authority signs certificates for anyone.
//
// The client stays with the agent of a socket. Otherwise it begins with any of the agents, so that many clients spread over them
// while each reads what it wrote. It leaves an agent that may not read all that the client asks for and may read. If no agent has all
// of a list or a watch, that fails with the code reads_less.
func DialNetwork(ctx context.Context, targets ...Target) (*Client, error) {
	asked, err := DialTargets(targets...)
	if err != nil {
		return nil, err
	}
	defer asked.Close()
	first := targets[0]
	if first.CA == "" {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "the other agents of the network need a CA to prove who they are",
			Hint: "name the file of the authority that signs for agents"}
	}
	r, err := asked.Fleet.Hosts(ctx, connect.NewRequest(&apiv1.HostsRequest{}))
	if err != nil {
		return nil, failed(err)
	}
	all := slices.Clone(targets)
	for _, h := range r.Msg.GetHosts()[min(1, len(r.Msg.GetHosts())):] { // without the one that answers
		t := Target{Address: h.GetReport().GetApi(), Cert: first.Cert, Key: first.Key, CA: first.CA, Network: first.Network}
		if _, err := t.base(); err == nil && !slices.Contains(all, t) { // with a CA it is https
			all = append(all, t)
		}
	}
	others := all
	if first.socket() {
		others = all[1:]
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	c, err := DialTargets(all...)
	if err == nil {
		c.http.Transport = &wholeAnswers{failover: c.from} // also if it has found no other agent
	}
	return c, err
}
