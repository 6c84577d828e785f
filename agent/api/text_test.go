package api

import (
	"testing"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
)

func TestRepairText(t *testing.T) {
	status := func(name string) *apiv1.StatusResponse {
		return &apiv1.StatusResponse{
			Name: "grün\x1b", OwnHistory: &apiv1.OwnHistory{Stays: name}, Mirrors: []*apiv1.Mirror{{LastError: name, Notes: []string{"a", name}}},
		}
	}
	got := status("men\xfc.pdf")
	RepairText(got)
	if !proto.Equal(got, status(`men\xfc.pdf`)) {
		t.Error(got)
	}
}
