package server

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/api/health/v1/healthv1connect"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
)

// rule says who may use a call of the API. It is asked before the call begins.
type rule func(*access.Caller, *acl.Policy) error

// services returns what answers the calls of each service, by what their URLs begin with. A call is a line in the .proto, which has its
// rule, and the function of its name.
func (s *Server) services() map[string]http.Handler {
	all := map[string]http.Handler{}
	add := func(prefix string, h http.Handler) { all[prefix] = h }
	own := s.handlerOptions(ruleOf)
	fit := &fitness{stop: s.stop, store: s.service.Store, self: s.service.Self, alarms: s.service.Alarms}
	sendOn := connect.WithInterceptors(fit)
	prefix, values := apiv1connect.NewKVHandler(s.kvService(s.values), own, sendOn)
	_, files := apiv1connect.NewKVHandler(s.kvService(s.files), own, sendOn)
	_, steady := apiv1connect.NewKVHandler(s.kvService(s.steady), own, sendOn)
	add(prefix, fit.withChoice(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get(api.FilesHeader) != "":
			files.ServeHTTP(w, r)
		case r.Header.Get(api.RenewalsHeader) != "":
			steady.ServeHTTP(w, r)
		default:
			values.ServeHTTP(w, r)
		}
	}))
	add(apiv1connect.NewWritesHandler(writes{s}, own))
	add(apiv1connect.NewErasuresHandler(s.kvService(s.values), own))
	add(apiv1connect.NewChangesHandler(changes{s.service, s.values}, own))
	add(apiv1connect.NewAgentHandler(s.service, own))
	add(apiv1connect.NewMembershipHandler(s.service, own))
	add(apiv1connect.NewMirrorsHandler(s.service, own))
	add(apiv1connect.NewRegistrationsHandler(registrations{s.service.Registrations, s.stop}, own))
	add(apiv1connect.NewStorageHandler(s.service, own))
	add(apiv1connect.NewWorkHandler(s.service, own))
	add(apiv1connect.NewFleetHandler(s.service, own))
	add(apiv1connect.NewPolicyHandler(s.service, own))

	// Those of gRPC tell nothing of the store.
	open := s.handlerOptions(func(connect.Spec) rule { return callers })
	names := []string{healthv1connect.HealthName}
	for _, prefix := range slices.Sorted(maps.Keys(all)) {
		names = append(names, strings.Trim(prefix, "/"))
	}
	add(healthv1connect.NewHealthHandler(health{s.service.ready, s.stop, names}, open))
	for _, version := range []string{"v1", "v1alpha"} { // most tools still use v1alpha, which has the same messages
		prefix := "/grpc.reflection." + version + ".ServerReflection/"
		add(prefix, connect.NewBidiStreamHandler(prefix+"ServerReflectionInfo", reflection{names}.serve, open))
	}
	return all
}

// checkStreamFormat explains why a call that streams cannot take plain JSON. Connect would answer with the same status, but no body.
func checkStreamFormat(r *http.Request) error {
	if r.Method != http.MethodPost || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
		return nil
	}
	name := strings.ReplaceAll(strings.TrimPrefix(r.URL.Path, "/"), "/", ".")
	found, _ := findSymbol(protoreflect.FullName(name)) // Connect answers an unknown call
	method, ok := found.(protoreflect.MethodDescriptor)
	if !ok || !method.IsStreamingServer() && !method.IsStreamingClient() {
		return nil
	}
	e := api.Errorf(api.CodeBadRequest, "the call %s streams, so it cannot take plain JSON", method.Name()).
		WithHint("use a client for gRPC or Connect; for plain HTTP there are /v1/kv/PATH, /v1/list/PREFIX and /v1/watch/PREFIX")
	return statusError{error: e, status: http.StatusUnsupportedMediaType}
}

// kvService serves the services KV and Erasures. Wait, Rollout and Confirm ask other hosts; all other calls need only this one.
type kvService struct {
	*kv.Service
	*fleet.Querier
}

func (s *Server) kvService(values *kv.Service) kvService {
	return kvService{values, fleet.NewQuerier(s.service.Members, s.service.Name, s.service.Version, values)}
}

// handlerOptions returns the options shared by all RPC handlers: the access check, the size limit and strict JSON.
func (s *Server) handlerOptions(ruleOf func(connect.Spec) rule) connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithInterceptors(observer{s, ruleOf}, reasons.ServerV010()),
		connect.WithReadMaxBytes(maxMessage),
		connect.WithCompression("gzip", nil, nil), // callers are on this host, and small secrets do not compress well
		connect.WithCodec(strictJSON{"json"}),
		connect.WithCodec(strictJSON{"json; charset=utf-8"}))
}

// ruleOf returns the rule that a call has in the .proto.
func ruleOf(call connect.Spec) rule {
	method, ok := call.Schema.(protoreflect.MethodDescriptor)
	if !ok {
		return nobody
	}
	r, _ := proto.GetExtension(method.Options(), apiv1.E_Rule).(*apiv1.Rule)
	switch r.GetBy() {
	case apiv1.Rule_CALLERS:
		return callers
	case apiv1.Rule_POLICY:
		return seesPolicy
	case apiv1.Rule_CONTROL:
		return control("the call " + methodOf(call))
	case apiv1.Rule_READ_ALL:
		return readsAll("the call " + methodOf(call))
	}
	return nobody
}

func nobody(*access.Caller, *acl.Policy) error {
	return api.Errorf(api.CodeDenied, "the call has no rule that says who may make it")
}

func everyone(*access.Caller, *acl.Policy) error { return nil }

// callers are all that a listener has identified.
func callers(c *access.Caller, _ *acl.Policy) error { return c.CheckKnown() }

func control(what string) rule {
	return func(c *access.Caller, _ *acl.Policy) error { return c.CheckControl(what) }
}

func seesPolicy(c *access.Caller, _ *acl.Policy) error { return c.CheckPolicy() }

func readsAll(what string) rule {
	return func(c *access.Caller, p *acl.Policy) error { return c.CheckReadAll(p, what) }
}

// route is a call by plain HTTP.
type route struct {
	may   rule
	serve http.HandlerFunc
}

// routesBelow are the calls by plain HTTP, by the prefix of their URLs.
func (s *Server) routesBelow() map[string]route {
	return map[string]route{
		kv.RawPrefix:  {callers, func(w http.ResponseWriter, r *http.Request) { s.raw(w, r, kv.RawPrefix, s.serveRaw) }},
		listPrefix:    {callers, func(w http.ResponseWriter, r *http.Request) { s.raw(w, r, listPrefix, s.serveList) }},
		watchPrefix:   {callers, s.rawWatch},
		api.RestPath:  {control("a report of a mirror"), s.rest},
		profilePrefix: {control("a profile"), profile},
	}
}

// plainRoutes are open to everyone who reaches api.http, where nobody knows the callers: nothing there names a path. Answers to
// challenges are public.
func (s *Server) plainRoutes() map[string]route {
	status := s.page.handler()
	return map[string]route{
		challengePrefix: {everyone, s.challenge},

		"/":        {everyone, status},
		"/events":  {everyone, status},
		"/healthz": {everyone, func(w http.ResponseWriter, _ *http.Request) { s.probe(w, true, "ok") }},
		"/readyz":  {everyone, s.readiness},
		"/metrics": {everyone, promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 10 * time.Second}).ServeHTTP},
	}
}
