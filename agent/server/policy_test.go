package server

import (
	"fmt"
	"slices"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

func TestLog(t *testing.T) {
	s := startServer(t)
	admin := fake.ClientKey(1)
	var network record.NetworkID
	network[0] = 7
	s.fake.Text = acl.Sign(fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial 9\nrevoke %s\n", network, record.KeyOf(fake.ClientKey(2))), network, admin)
	r, err := s.client.Policy.Log(t.Context(), connect.NewRequest(&apiv1.LogRequest{}))
	if err != nil || len(r.Msg.GetTexts()) != 1 {
		t.Fatalf("%v, %v", r, err)
	}
	got := r.Msg.GetTexts()[0]
	if got.GetSerial() != 9 || got.GetRevokes() != 1 || got.GetInForce() || len(got.GetHash()) != 64 ||
		len(got.GetSigners()) != 1 || got.GetSigners()[0] != record.KeyOf(admin).String() || string(got.GetSigned()) != string(s.fake.Text) {
		t.Errorf("%v", got)
	}
}

func TestPreviewAndWritten(t *testing.T) {
	s := startServer(t)
	const paths = kv.StreamEntries + 1 // more than a message holds
	for i := range paths {
		if _, err := s.fake.Write(t.Context(), []crdtstore.Op{{Path: fmt.Sprintf("/p/%d", i), Value: []byte("x")}}); err != nil {
			t.Fatal(err)
		}
	}
	preview, err := s.client.Policy.Preview(t.Context(), connect.NewRequest(&apiv1.PreviewRequest{Text: []byte("syncagent-policy 1\n")}))
	if err != nil {
		t.Fatal(err)
	}
	messages, lost := 0, 0
	var live []string
	for ; preview.Receive(); messages++ {
		for _, l := range preview.Msg().GetLive() {
			live = append(live, fmt.Sprint(l.GetPrefix(), l.GetPaths(), l.GetUnseen()))
		}
		for _, c := range preview.Msg().GetChanges() {
			if c.GetLost() == c.GetNow().GetVersion() && c.GetNow().GetPath() == c.GetPath() && c.Then == nil && c.GetNow().Value == nil {
				lost++
			}
		}
	}
	if preview.Err() != nil || messages < 2 || lost != paths {
		t.Errorf("preview: %v, %d messages, %d lost", preview.Err(), messages, lost)
	}
	if want := []string{"/0 0", "/a3 0", "/b2 1"}; !slices.Equal(live, want) {
		t.Errorf("live paths: %q, want %q", live, want)
	}
	written, err := s.client.Policy.Written(t.Context(), connect.NewRequest(&apiv1.WrittenRequest{
		Author: s.fake.Self.String(), Since: timestamppb.New(record.HLC(5).Time()),
	}))
	if err != nil {
		t.Fatal(err)
	}
	shown := 0
	for written.Receive() {
		for _, e := range written.Msg().GetEntries() {
			if e.GetShown() && e.GetEntry().Value == nil {
				shown++
			}
		}
	}
	if written.Err() != nil || shown != paths {
		t.Errorf("written: %v, %d", written.Err(), shown)
	}
	bad, err := s.client.Policy.Preview(t.Context(), connect.NewRequest(&apiv1.PreviewRequest{Text: []byte("nonsense\n")}))
	if err == nil {
		bad.Receive()
		err = bad.Err()
	}
	if e := kv.ErrorOf(err); e == nil || e.Code != api.CodeBadPolicy {
		t.Errorf("a bad text: %v", err)
	}
}

// signedPolicy returns a policy with a serial, signed by somebody.
func signedPolicy(serial int) []byte {
	network := record.NetworkID{1}
	return acl.Sign(fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial %d\n", network, serial), network, fake.ClientKey(1))
}
