package importer

import "testing"

func TestKeysAreNotAdvisedToBePublished(t *testing.T) {
	for _, c := range []struct {
		path, content string
		key           bool
	}{
		{"/tls/www.pem", "-----BEGIN EC PRIVATE KEY-----\n", true},
		{"/age/identity.txt", "# public key: age1\nAGE-SECRET-KEY-1\n", true},
		{"/wireguard/wg0.conf", "[Interface]\nPrivateKey = x\n", true},
		{"/wireguard/wg0.key", "x\n", true},
		{"/tls/www.P12", "\x30\x82", true},
		{"/tls/www.pem", "-----BEGIN CERTIFICATE-----\n", false},
		{"/site/keys.html", "About your private key", false},
		{"/site/a.key/index.html", "hello", false},
	} {
		if got := isPrivateKey(c.path, []byte(c.content)); got != c.key {
			t.Errorf("%s with %q: private key %t, want %t", c.path, c.content, got, c.key)
		}
	}
}
