package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
)

const listPrefix = "/v1/list"

// serveList answers GET /v1/list/PREFIX with the entries at and below a prefix, as JSON lines. ?values=true brings values along,
// ?deleted=true lists what was deleted instead. A header says if values that the caller may read have not arrived. With ?complete=true
// a list that lacks anything, also because of the policy, is an error.
func (s *Server) serveList(w http.ResponseWriter, r *http.Request) error {
	request, err := parseList(r)
	if err != nil {
		return err
	}
	started := false
	lines := json.NewEncoder(w)
	err = s.values.ListTo(r.Context(), request, func(m *apiv1.ListResponse) error {
		if !started {
			awaited := m.GetGaps().GetNotArrived() + m.GetGaps().GetOutdated()
			if request.GetCheck() == apiv1.Check_CHECK_ALL {
				if err := api.IncompleteError(cmp.Or(request.GetPrefix(), "/"), m.GetGaps()); err != nil {
					return err
				}
			}
			if awaited > 0 {
				w.Header().Set("X-Syncagent-Not-Arrived", strconv.FormatInt(awaited, 10))
			}
			started = true
			w.Header().Set("Content-Type", "application/x-ndjson")
			w.Header().Set("Cache-Control", "no-store")
			w.Header().Set("X-Content-Type-Options", "nosniff")
		}
		if r.Method == http.MethodGet {
			readingOf(r.Context()).note("raw list", m)
		}
		for _, e := range m.GetEntries() {
			if err := lines.Encode(api.NewEntryJSON(e)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil && started {
		return errors.Join(errCutOff, err) // so that half a list is not taken for all of it
	}
	return err
}

// parseList makes the same request of a URL as List of the KV service takes.
func parseList(r *http.Request) (*apiv1.ListRequest, error) {
	if err := checkMethod(r, http.MethodGet, http.MethodHead); err != nil {
		return nil, err
	}
	prefix, err := pathBelow(r.URL, listPrefix)
	if err != nil {
		return nil, err
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, kv.BadRequest("bad query")
	}
	out, complete := &apiv1.ListRequest{Prefix: prefix, Check: apiv1.Check_CHECK_ARRIVED}, false
	for name, values := range q {
		flag := map[string]*bool{"values": &out.Values, "deleted": &out.Deleted, "complete": &complete}[name]
		if flag == nil || len(values) != 1 || !slices.Contains([]string{"true", "false"}, values[0]) {
			return nil, kv.BadRequest("query parameter %q: only values=true, deleted=true and complete=true are known", name)
		}
		*flag = values[0] == "true"
	}
	if complete {
		out.Check = apiv1.Check_CHECK_ALL
	}
	return out, nil
}
