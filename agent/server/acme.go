package server

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"syncagent/agent/api"
	"syncagent/crdtstore"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/shell"
)

const (
	// challengePrefix is where a certificate authority looks for the answer to an HTTP-01 challenge (RFC 8555, 8.3).
	challengePrefix = "/.well-known/acme-challenge"
	// challengePath is where ACME clients put it into the store: /acme/TOKEN.
	challengePath = "/acme/"
	// challengeWait is less than an authority's patience, which is ten seconds.
	challengeWait = 5 * time.Second
	// maxChallenges is how many requests wait for their answer at once. Others get what is there.
	maxChallenges = 100
)

var (
	challengeToken = lazyregexp.New(`^[A-Za-z0-9_-]{1,200}$`)
	// keyThumbprint is what follows the token and a full stop in an answer.
	keyThumbprint = lazyregexp.New(`^[A-Za-z0-9_-]{43}$`)
)

// challenge answers the authority from the store, so any host behind a name can, whichever of them asked for the certificate. An
// answer has a fixed form that begins with the token. Anything else below /acme is never served.
func (s *Server) challenge(w http.ResponseWriter, r *http.Request) {
	token := strings.TrimPrefix(r.URL.Path, challengePrefix+"/")
	if answer := s.challengeAnswer(r.Context(), token); answer != "" {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Cache-Control", "no-store")
		_, _ = io.WriteString(w, answer)
		return
	}
	writeHTTPError(w, &api.Error{Code: api.CodeNotFound, Message: "no answer to this challenge is here",
		Hint: "an ACME client puts it with: syncagent put " + shell.Quote(challengePath) + "TOKEN ANSWER --ttl 10m"})
}

// challengeAnswer returns the answer to a challenge, empty if there is none. It may be on its way from the host that asked for the
// certificate, so a few requests wait for theirs.
func (s *Server) challengeAnswer(ctx context.Context, token string) (answer string) {
	if !challengeToken().MatchString(token) {
		return ""
	}
	ctx, cancel := s.values.UntilStop(ctx)
	defer cancel()
	ctx, cancelWait := context.WithTimeout(ctx, challengeWait)
	defer cancelWait()
	waits := s.challenges.enter()
	if waits {
		defer s.challenges.leave()
	}
	// Its error only says that the answer came, or did not.
	_ = s.service.Store.Watch(ctx, crdtstore.WatchOptions{Prefixes: []string{challengePath + token}, Values: true}, func(e crdtstore.Event) error {
		text := strings.TrimSpace(string(e.Item.Value))
		if thumbprint, ok := strings.CutPrefix(text, token+"."); ok && e.Item.Path == challengePath+token && keyThumbprint().MatchString(thumbprint) {
			answer = text
		}
		if answer != "" || e.Type == crdtstore.EventSynced && !waits {
			return io.EOF
		}
		return nil
	})
	return answer
}
