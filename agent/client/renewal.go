package client

import (
	"crypto/ed25519"
	"sync"

	"syncagent/agent/keys"
)

// certifiedKey follows the key of a client certificate through renewals. An Ed25519 key may or may not be an identity, and an agent
// can tell that only for the key that opened the connection. So a new Ed25519 key needs new connections.
type certifiedKey struct {
	targets   []Target // all have the same Key
	endpoints []endpoint

	mu  sync.Mutex
	key ed25519.PrivateKey // what load returned last
}

func newCertifiedKey(targets []Target, endpoints []endpoint) *certifiedKey {
	key, _ := keys.Load(targets[0].Key) // nil for RSA and ECDSA
	return &certifiedKey{targets: targets, endpoints: endpoints, key: key}
}

// load returns the key that the next call presents, or nil if the file has no Ed25519 key.
func (c *certifiedKey) load() ed25519.PrivateKey {
	c.mu.Lock()
	defer c.mu.Unlock()
	key, _ := keys.Load(c.targets[0].Key)
	if key != nil && !key.Equal(c.key) {
		if !c.matchesCertificates() { // a renewal writes the key first; until it ends, only the open connections work
			return c.key
		}
		for _, e := range c.endpoints {
			e.reconnect()
		}
	}
	c.key = key
	return key
}

func (c *certifiedKey) matchesCertificates() bool {
	for _, t := range c.targets {
		if _, err := t.certificate(); err != nil {
			return false
		}
	}
	return true
}
