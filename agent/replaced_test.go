package agent_test

import (
	"crypto/ed25519"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/acl"
	"syncagent/agent/agenttest"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

func TestG6_ReplacedKeyCannotBackdateAWrite(t *testing.T) {
	n := agenttest.Genesis()
	a := newTestAgent(t, n)
	a.start()
	old := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	first := n.Policy(1, map[string]record.PublicKey{"a": a.key}, "identity ci "+record.KeyOf(old).String(), "ci /app rw")
	a.apply(first)
	backdate := func(path string) error {
		entry := &wire.Entry{Kind: wire.KindPut, Path: path, Value: []byte("x")}
		write := wire.SignedWrite(old, n.ID, uint64(record.NewHLC(time.Now().Add(-time.Hour))), []*wire.Entry{entry})
		_, err := a.client.KV.Relay(t.Context(), connect.NewRequest(&apiv1.RelayRequest{Write: write, Entries: [][]byte{entry.Encode()}}))
		return err
	}
	if err := backdate("/app/before"); err != nil {
		t.Fatal(err)
	}

	text, err := acl.Replace(first, acl.Identity{Alias: "ci", Key: record.KeyOf(n.Admin)}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	a.apply(acl.Sign(acl.SetHeader(text, n.ID, 2), n.ID, n.Admin))
	if err := backdate("/app/after"); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("a backdated write of the old key: %v", err)
	}
	if _, err := a.get("/app/before"); err != nil {
		t.Errorf("its earlier value: %v", err)
	}
}
