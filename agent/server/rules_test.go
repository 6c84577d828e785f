package server

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// whoCalls are callers as the listeners identify them: of the socket by local_rules, of TLS by a certificate.
func whoCalls(t *testing.T, s *testServer) map[string]*access.Caller {
	t.Helper()
	keyOf := func(n byte) ed25519.PrivateKey {
		return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{n}, ed25519.SeedSize))
	}
	text := fmt.Sprintf("syncagent-policy 1\nserial 1\nidentity web1 %s\nidentity person %s\nrevoke %s\nweb1 peer\nweb1 / rw\nperson /conf read\n",
		s.fake.Self, record.KeyOf(keyOf(1)), record.KeyOf(keyOf(2)))
	network := record.NetworkID{1}
	s.fake.InForce = nil
	err := s.fake.ApplyPolicy(t.Context(), acl.Sign(acl.SetHeader([]byte(text), network, 1), network, keyOf(3)))
	if err != nil {
		t.Fatal(err)
	}
	byTLS := func(key ed25519.PrivateKey) (*access.Caller, error) {
		template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		leaf, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		return (&access.Chain{Certs: []*x509.Certificate{leaf}}).Caller(s.fake.InForce, nil, time.Now())
	}
	rules := access.ParseLocalRules([]access.LocalRule{
		{User: "1", Rules: []string{"/conf read", "control"}}, {User: "2", Rules: []string{"/conf read"}}, {User: "3", Rules: []string{"/conf write"}},
		{User: "4", Rules: []string{"/ read"}},
	})
	all := map[string]*access.Caller{"nobody": access.CallerOf(context.Background())}
	for name, uid := range map[string]uint32{"owner": 0, "control": 1, "reader": 2, "writer": 3, "auditor": 4} {
		all[name], err = rules.Local(100, access.Credentials{UID: uid})
		if err != nil {
			t.Fatal(err)
		}
	}
	all["person"], err = byTLS(keyOf(1))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := byTLS(keyOf(2)); err == nil { // its connection has no caller, so it can do what nobody can
		t.Error("a revoked key is a caller")
	}
	if _, err := rules.Local(100, access.Credentials{UID: 5}); err == nil {
		t.Error("a user without a rule is a caller")
	}
	return all
}

const (
	anyCaller = "auditor control owner person reader writer"
	readers   = "auditor control owner person reader" // of /conf
	writers   = "owner writer"
)

// expected says whom each call lets in, with a body or path that a caller of /conf would send.
var expected = map[string]struct{ in, sent string }{
	"/syncagent.v1.KV/Put":      {writers, `{"path":"/conf/a"}`},
	"/syncagent.v1.KV/Get":      {readers, `{"path":"/conf/a"}`},
	"/syncagent.v1.KV/List":     {readers, `{"prefix":"/conf"}`},
	"/syncagent.v1.KV/Count":    {readers, `{"prefix":"/conf"}`},
	"/syncagent.v1.KV/Delete":   {writers, `{"path":"/conf/a","allowMissing":true}`},
	"/syncagent.v1.KV/Batch":    {writers, `{"ops":[{"put":{"path":"/conf/a"}}]}`},
	"/syncagent.v1.KV/Watch":    {readers, `{"prefixes":["/conf"]}`},
	"/syncagent.v1.KV/History":  {readers, `{"path":"/conf/a"}`},
	"/syncagent.v1.KV/Wait":     {anyCaller, `{"path":"/conf/a","version":"-"}`},
	"/syncagent.v1.KV/Restore":  {"owner", `{"path":"/conf/a","version":"VERSION"}`},
	"/syncagent.v1.KV/Upload":   {writers, `{"put":{"path":"/conf/a"}}`},
	"/syncagent.v1.KV/Download": {readers, `{"path":"/conf/a"}`},
	"/syncagent.v1.KV/Rollout":  {readers, `{"path":"/conf/a","timeout":"0.01s"}`},
	"/syncagent.v1.KV/Known":    {anyCaller, `{}`},
	"/syncagent.v1.KV/Clock":    {anyCaller, `{"paths":["/conf/a"]}`},
	"/syncagent.v1.KV/Relay":    {anyCaller, `{}`}, // the author is judged
	"/syncagent.v1.Writes/Many": {writers, `{"writes":[{"ops":[{"put":{"path":"/conf/a"}}]}]}`},

	"/syncagent.v1.Agent/Status":         {anyCaller, `{}`},
	"/syncagent.v1.Agent/Peers":          {anyCaller, `{}`},
	"/syncagent.v1.Agent/ID":             {anyCaller, `{}`},
	"/syncagent.v1.Agent/PausePeers":     {"control owner", `{}`},
	"/syncagent.v1.Agent/ResumePeers":    {"control owner", `{}`},
	"/syncagent.v1.Agent/Reload":         {"control owner", `{}`},
	"/syncagent.v1.Agent/ConfirmMirror":  {"control owner", `{}`},
	"/syncagent.v1.Agent/Scrub":          {"control owner", `{}`},
	"/syncagent.v1.Agent/ResetClock":     {"control owner", `{}`},
	"/syncagent.v1.Mirrors/ResetMirror":  {"control owner", `{}`},
	"/syncagent.v1.Mirrors/ReportMirror": {"control owner", `{}`},
	"/syncagent.v1.Storage/Compact":      {"control owner", `{}`},
	"/syncagent.v1.Work/Progress":        {anyCaller, `{}`},
	"/syncagent.v1.Agent/Backup":         {"auditor owner", `{}`},
	"/syncagent.v1.Agent/Compare":        {"auditor owner", `{}`},

	"/syncagent.v1.Fleet/Hosts":               {anyCaller, `{"timeout":"0.01s"}`},
	"/syncagent.v1.Membership/Leave":          {"control owner", `{"timeout":"0.01s"}`},
	"/syncagent.v1.Registrations/Declare":     {"owner", `{}`},
	"/syncagent.v1.Registrations/Beat":        {"owner", `{}`},
	"/syncagent.v1.Registrations/AwaitResume": {"owner", `{}`},
	"/syncagent.v1.Registrations/Pause":       {"control owner", `{}`},
	"/syncagent.v1.Registrations/Resume":      {"control owner", `{}`},
	"/syncagent.v1.Fleet/Waiting":             {"control owner person", `{}`},
	"/syncagent.v1.Policy/Show":               {"control owner person", `{}`},
	"/syncagent.v1.Policy/Apply":              {"control owner person", `{}`}, // the signature of an admin is judged
	"/syncagent.v1.Policy/Log":                {"control owner person", `{}`},
	"/syncagent.v1.Policy/Preview":            {"auditor owner", `{}`},
	"/syncagent.v1.Policy/Written":            {"auditor owner", `{}`},

	"/syncagent.v1.Changes/Log":      {anyCaller, `{}`},
	"/syncagent.v1.Erasures/Plan":    {readers, `{"path":"/conf/a"}`},
	"/syncagent.v1.Erasures/Publish": {"control owner person", `{}`}, // the signature of an admin is judged
	"/syncagent.v1.Erasures/Orders":  {"control owner person", `{}`},
	"/syncagent.v1.Erasures/Confirm": {"control owner person", `{}`},

	"/grpc.health.v1.Health/Check":                                   {anyCaller, `{}`},
	"/grpc.health.v1.Health/Watch":                                   {anyCaller, `{}`},
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      {anyCaller, `{"listServices":"*"}`},
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": {anyCaller, `{"listServices":"*"}`},

	"/v1/kv":       {readers, "/conf/a"},
	"/v1/list":     {readers, "/conf"},
	"/v1/watch":    {readers, "/conf"},
	"/v1/rest":     {"control owner", "/id"},
	"/debug/pprof": {"control owner", "/cmdline"},
	"/":            {anyCaller + " nobody", ""},
	"/events":      {anyCaller + " nobody", ""},
	"/healthz":     {anyCaller + " nobody", ""},
	"/readyz":      {anyCaller + " nobody", ""},
	"/metrics":     {anyCaller + " nobody", ""},

	"/.well-known/acme-challenge": {anyCaller + " nobody", "/token"},
}

// firstAnswer ends a request when its answer begins: some would go on for ever.
type firstAnswer struct {
	http.ResponseWriter
	end context.CancelFunc
}

func (a firstAnswer) Write(b []byte) (int, error) { defer a.end(); return a.ResponseWriter.Write(b) }
func (a firstAnswer) Flush()                      { a.ResponseWriter.(http.Flusher).Flush() }

// denied makes one call and reports whether the caller may not.
func denied(t *testing.T, all http.Handler, c *access.Caller, call, sent string, stream, rpc bool) bool {
	ctx, cancel := context.WithTimeout(access.WithCaller(t.Context(), c), time.Minute)
	defer cancel()
	r := httptest.NewRequest(http.MethodGet, call+sent, nil)
	r.Host = "localhost"
	if rpc {
		body := []byte(sent)
		if stream {
			body = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(sent))), sent...)
		}
		r = httptest.NewRequest(http.MethodPost, call, bytes.NewReader(body))
		r.ProtoMajor, r.ProtoMinor = 2, 0 // as streams in both directions want it
		r.Header.Set("Content-Type", map[bool]string{false: "application/json", true: "application/connect+json"}[stream])
	}
	w := httptest.NewRecorder()
	all.ServeHTTP(firstAnswer{w, cancel}, r.WithContext(ctx))
	answer := w.Body.String() // that of a stream or of several writes says it inside
	return w.Code == http.StatusForbidden || strings.Contains(answer, `"permission_denied"`) || strings.Contains(answer, `"code":"denied"`)
}

// Every call has one rule, and lets in nobody else. A new call fails here until the .proto, or calls.go, and expected say who may make it.
func TestEveryCallHasARule(t *testing.T) {
	s := startServer(t, func(s *Server) {
		s.service.Options.Reload = func() (*apiv1.ReloadResponse, error) { return &apiv1.ReloadResponse{}, nil }
	})
	who, handler := whoCalls(t, s), s.fullHandler()
	streams, calls := map[string]bool{}, map[string]bool{} // calls: true for those of services
	addCalls := func(f protoreflect.FileDescriptor) bool {
		if strings.HasPrefix(string(f.Package()), "connectext.grpc.reflection") {
			return true // served by two other names
		}
		for i := range f.Services().Len() {
			for j, methods := 0, f.Services().Get(i).Methods(); j < methods.Len(); j++ {
				m := methods.Get(j)
				call := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
				calls[call], streams[call] = true, m.IsStreamingClient() || m.IsStreamingServer()
			}
		}
		return true
	}
	protoregistry.GlobalFiles.RangeFiles(addCalls)
	addCalls(healthFile)
	for _, version := range []string{"v1", "v1alpha"} {
		call := "/grpc.reflection." + version + ".ServerReflection/ServerReflectionInfo"
		calls[call], streams[call] = true, true
	}
	for _, routes := range []map[string]route{s.routesBelow(), s.plainRoutes()} {
		for call := range routes {
			calls[call] = false
		}
	}
	if _, err := s.client.KV.Put(t.Context(), put("/acme/token", "token."+strings.Repeat("x", 43))); err != nil { // it would be waited for
		t.Fatal(err)
	}
	for call, rpc := range calls {
		want, ok := expected[call]
		if !ok {
			t.Errorf("%s: say here who is let in", call)
			continue
		}
		for name, c := range who {
			w, err := s.client.KV.Put(t.Context(), put("/conf/a", "v"))
			if err != nil {
				t.Fatal(err)
			}
			sent := strings.Replace(want.sent, "VERSION", w.Msg.GetVersion(), 1)
			in := slices.Contains(strings.Fields(want.in), name)
			if got := !denied(t, handler, c, call, sent, streams[call], rpc); got != in {
				t.Errorf("%s by %s: let in %v, want %v", call, name, got, in)
			}
		}
	}
	for call := range expected {
		if _, ok := calls[call]; !ok {
			t.Errorf("%s does not exist", call)
		}
	}
}

// Clients of newer versions know by the status that an agent does not have a call yet.
func TestCallOfNewerVersion(t *testing.T) {
	s := startServer(t)
	if r, _ := s.do(t, http.MethodPost, "/syncagent.v1.KV/Newer", "{}", "Content-Type", "application/json"); r.StatusCode != http.StatusNotFound {
		t.Errorf("status %d", r.StatusCode)
	}
}
