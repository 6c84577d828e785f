package kv_test

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// hangUpStore is a store whose caller hangs up while a write is synced.
type hangUpStore struct {
	*fake.Store
	hangUp func()
}

func (s hangUpStore) Write(ctx context.Context, ops []crdtstore.Op) (record.Version, error) {
	v, err := s.Store.Write(ctx, ops)
	s.hangUp()
	return v, cmp.Or(ctx.Err(), err)
}

// acme returns a caller with a certificate for cn:acme, which may write everything.
func acme(t *testing.T) *access.Caller {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "acme"}, NotAfter: time.Now().Add(time.Hour)}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := x509.ParseCertificates(raw)
	if err != nil {
		t.Fatal(err)
	}
	authorities := x509.NewCertPool()
	authorities.AddCert(chain[0])
	c, err := (&access.Chain{Certs: chain}).Caller(nil, authorities, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return access.ParseLocalRules([]access.LocalRule{{User: "cn:acme", Rules: []string{"/ write"}}}).Extend(c)
}

func TestWriteIsLoggedThoughItsCallerHangsUp(t *testing.T) {
	ctx, cancel := context.WithCancel(access.WithCaller(t.Context(), acme(t)))
	defer cancel()
	var log strings.Builder
	store := hangUpStore{fake.NewStore(), cancel}
	s := kv.New(t.Context(), kv.Options{Store: store, Self: store.Self, Now: time.Now, Log: slog.New(slog.NewTextHandler(&log, nil))})
	_, err := s.Commit(ctx, []crdtstore.Op{{Path: "/x"}})
	if want := "caller=cn:acme version=" + store.Items["/x"].Version.String(); !strings.Contains(log.String(), want) {
		t.Errorf("the log has %q, want %q; %v", &log, want, err)
	}
	if _, err := s.Commit(ctx, []crdtstore.Op{{Path: "/y"}}); err == nil || len(store.Items) != 1 {
		t.Errorf("a write that was cancelled before it began: %d values, %v", len(store.Items), err)
	}
}

// A program such as curl has an identity key in its certificate, and does not sign.
func TestUnsignedWriteOfAnIdentityIsLogged(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	store := fake.NewStore()
	text, err := acl.Parse(fmt.Appendf(nil, "syncagent-policy 1\nidentity web1 %s\nidentity ci %s\nweb1 peer\n* / rw\n", store.Self, record.KeyOf(key)))
	if err != nil {
		t.Fatal(err)
	}
	store.InForce = acl.CompileFile(record.NetworkID{}, text)
	certificate := &x509.Certificate{PublicKey: key.Public(), NotAfter: time.Now().Add(time.Hour)}
	job, err := (&access.Chain{Certs: []*x509.Certificate{certificate}}).Caller(store.InForce, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for caller, logged := range map[*access.Caller]bool{job: true, access.AsAgent("root"): false} {
		var log strings.Builder
		s := kv.New(t.Context(), kv.Options{Store: store, Self: store.Self, Now: time.Now, Log: slog.New(slog.NewTextHandler(&log, nil))})
		_, err := s.Commit(access.WithCaller(t.Context(), caller), []crdtstore.Op{{Path: "/x"}})
		if err != nil || strings.Contains(log.String(), "caller="+caller.Name) != logged {
			t.Errorf("%s: the log has %q; %v", caller.Name, &log, err)
		}
	}
}
