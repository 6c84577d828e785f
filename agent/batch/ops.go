package batch

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// Overtaken reports whether the agent has refused a write in a way that an expiry or another write in the meantime can explain.
func Overtaken(err error) bool {
	return slices.Contains([]api.Code{api.CodeBadRequest, api.CodePrecondition, api.CodeNotFound}, api.CodeOf(err))
}

// ExpiredMeanwhile reports whether the agent has refused a put because its expiry has passed.
func ExpiredMeanwhile(put *apiv1.PutRequest, err error) bool {
	return put.GetExpires() != nil && time.Now().After(put.GetExpires().AsTime()) && Overtaken(err)
}

// These limit one request that changes many paths. A request must fit into one write (1,024 slots, 16 MiB) and one block
// (512 KiB), so the limits are well below those sizes.
const (
	MaxPaths     = 1000
	MaxBytes     = 4 << 20   // values
	MaxSlotBytes = 440 << 10 // what the paths cost in a block
)

// PutOps returns the operations of a write that has one put.
func PutOps(put *apiv1.PutRequest) []*apiv1.Op { return []*apiv1.Op{{Op: &apiv1.Op_Put{Put: put}}} }

// DeleteOp returns a delete that also succeeds if the path is missing.
func DeleteOp(path string) *apiv1.Op {
	return &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: path, AllowMissing: true}}}
}

// ReadValue reads a value of up to 256 KiB. It returns a larger one as a reader that is at its beginning, and can seek to it if r can.
func ReadValue(r io.Reader) (small []byte, large io.Reader, err error) {
	small, err = io.ReadAll(io.LimitReader(r, record.MaxInlineValue+1))
	if err != nil {
		return nil, nil, fmt.Errorf("read the value: %w", err)
	}
	if len(small) <= record.MaxInlineValue {
		return small, nil, nil
	}
	if s, ok := r.(io.Seeker); ok {
		if _, err := s.Seek(0, io.SeekStart); err == nil { // a pipe returns an error
			return nil, r, nil
		}
	}
	return nil, io.MultiReader(bytes.NewReader(small), r), nil
}
