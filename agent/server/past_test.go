package server

import (
	"slices"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/fake"
	"syncagent/agent/server/access"
)

// TestPastIsNarrowed holds that lists of what was deleted or changed show a caller what it may read, and nothing else.
func TestPastIsNarrowed(t *testing.T) {
	s, ctx := startServer(t), t.Context()
	for _, path := range []string{"/certs/gone", "/certs/here", "/secret/gone", "/secret/here"} {
		if _, err := s.client.KV.Put(ctx, put(path, "v")); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"/certs/gone", "/secret/gone"} {
		if _, err := s.client.KV.Delete(ctx, connect.NewRequest(&apiv1.DeleteRequest{Path: path})); err != nil {
			t.Fatal(err)
		}
	}
	narrow := s.clientOf(t, &access.Caller{Name: "test", Mark: "m", Rights: fake.OnlyBelow{Read: []string{"/certs"}}})
	list := func(c *client.Client, r *apiv1.ListRequest) ([]string, error) {
		stream, err := c.KV.List(ctx, connect.NewRequest(r))
		if err != nil {
			return nil, err
		}
		defer stream.Close() //nolint:errcheck // its error is stream.Err
		var paths []string
		for stream.Receive() {
			paths = append(paths, pathsOf(stream.Msg().GetEntries())...)
		}
		return paths, stream.Err()
	}
	for _, test := range []struct {
		name   string
		client *client.Client
		r      *apiv1.ListRequest
		want   []string
	}{
		{"deleted", s.client, &apiv1.ListRequest{Deleted: true}, []string{"/certs/gone", "/secret/gone"}},
		{"deleted, narrow", narrow, &apiv1.ListRequest{Deleted: true}, []string{"/certs/gone"}},
		{"before delete", s.client, &apiv1.ListRequest{BeforeDelete: true}, []string{"/certs/gone", "/secret/gone"}},
		{"before delete, narrow", narrow, &apiv1.ListRequest{BeforeDelete: true}, []string{"/certs/gone"}},
		{"changed", s.client, &apiv1.ListRequest{ChangedSince: -1}, []string{"/certs/gone", "/certs/here", "/secret/gone", "/secret/here"}},
		{"changed, narrow", narrow, &apiv1.ListRequest{ChangedSince: -1}, []string{"/certs/gone", "/certs/here"}},
		{"named", s.client, &apiv1.ListRequest{Paths: []string{"/secret/here", "/certs/none", "/certs/gone", "/certs/here"}}, []string{"/secret/here", "/certs/here"}},
		{"named, narrow", narrow, &apiv1.ListRequest{Paths: []string{"/secret/here", "/certs/here"}}, []string{"/certs/here"}},
	} {
		if got, err := list(test.client, test.r); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, %v; want %v", test.name, got, err, test.want)
		}
	}
	for name, r := range map[string]*apiv1.ListRequest{
		"two kinds at once":  {Deleted: true, ChangedSince: 1},
		"before and after":   {Deleted: true, BeforeDelete: true},
		"outside the prefix": {Prefix: "/certs", Paths: []string{"/secret/here"}},
		"no path":            {Paths: []string{"certs/here"}},
		"too many":           {Paths: slices.Repeat([]string{"/certs/here"}, api.MaxListed+1)},
	} {
		if _, err := list(s.client, r); err == nil || !slices.Contains([]api.Code{api.CodeBadRequest, api.CodeBadPath}, client.ErrorOf(err).Code) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
