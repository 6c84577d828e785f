package policyedit

import (
	"net/http"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

func TestRevocationWarnsIfItCannotRunTheTests(t *testing.T) {
	k := newKeeping(t, 0, 0)
	k.env.Socket = testkit.Serve(t, http.NotFoundHandler())
	text := append(acl.InitialPolicy(record.NetworkID{1}, "a", record.PublicKey{9}), "test allow a /x read\n"...)
	k.must(k.change.replace(text))
	k.change.now.Signed = &acl.Signed{Text: text, File: k.change.next}
	revoking, err := revokeText(t.Context(), &k.env, &k.change, text, record.PublicKey{10}, nil)
	if err != nil || revoking == nil || !strings.Contains(k.said.String(), "warning: cannot tell") {
		t.Errorf("got %v and %q, want the revocation and a warning", err, &k.said)
	}
}

func TestRevocationThatCannotKeepTheValuesNamesDrop(t *testing.T) {
	k := newKeeping(t, 0, 0)
	k.env.Socket = testkit.Serve(t, http.NotFoundHandler())
	err := guardLoss(&k.env, lossOptions{revokes: "ci", keepAll: true})(t.Context(), &k.change)
	if e := api.ErrorOf(err); e == nil || !strings.Contains(e.Message, "nothing is revoked") || !strings.Contains(e.Hint, "--drop") {
		t.Errorf("got %v, want a refusal that names --drop", err)
	}
}
