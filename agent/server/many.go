package server

import (
	"context"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
)

// mostWrites is how many writes a request may have.
const mostWrites = 256

// writes serves the service Writes.
type writes struct{ *Server }

// Many makes each write as if it had come alone: it needs its own room, is counted and logged, and has its own error. The store gets
// all of them in one call, so that they share a group commit.
func (s writes) Many(ctx context.Context, r *connect.Request[apiv1.ManyRequest]) (*connect.Response[apiv1.ManyResponse], error) {
	all, start := r.Msg.GetWrites(), time.Now()
	if len(all) > mostWrites {
		return nil, api.Errorf(api.CodeTooLarge, "%d writes in one request, the limit is %d", len(all), mostWrites)
	}
	results := make([]*apiv1.WriteResult, len(all))
	answer := func(i int, written *apiv1.WriteResponse, err error) {
		method := "KV/Batch"
		if kv.OnlyPut(all[i]) != nil {
			method = "KV/Put"
		}
		s.answered(ctx, method, s.pathsToLog(all[i]), false, err, time.Since(start))
		results[i] = writeResult(written, err)
	}
	requests := &s.quotaOf(ctx).requests
	values := s.values
	if r.Header().Get(api.FilesHeader) != "" {
		values = s.files
	}
	if whole := r.Header().Get(api.WholeHeader); whole != "" {
		ctx = kv.WithWhole(ctx, whole, func() {}) // other writes may be stored, so the client repeats a refused one alone
	}
	var warnings []kv.Warnings
	var allowed [][]crdtstore.Op
	var places []int // of these in the request
	for i, one := range all {
		if !requests.enter() {
			answer(i, nil, errBusy)
			continue
		}
		defer requests.leave()
		ops, err := values.CheckedOps(ctx, one)
		if err != nil {
			answer(i, nil, err)
			continue
		}
		allowed, places = append(allowed, ops), append(places, i)
		warnings = append(warnings, values.Warnings(ops))
	}
	for i, w := range s.service.Store.WriteEach(kv.UntilStored(ctx), allowed) {
		if w.Err == nil {
			values.LogWrite(ctx, w.Version)
		}
		answer(places[i], warnings[i].Response(w.Version, len(allowed[i])), w.Err)
	}
	return connect.NewResponse(&apiv1.ManyResponse{Results: results}), nil
}

func writeResult(written *apiv1.WriteResponse, err error) *apiv1.WriteResult {
	if err != nil {
		return &apiv1.WriteResult{Result: &apiv1.WriteResult_Error{Error: infoOf(err)}}
	}
	return &apiv1.WriteResult{Result: &apiv1.WriteResult_Written{Written: written}}
}
