package api

import (
	"testing"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
)

func TestServicesAreCalledByDirectoryOrName(t *testing.T) {
	status := func(service string) *apiv1.StatusResponse {
		return &apiv1.StatusResponse{
			Mirrors: []*apiv1.Mirror{{Name: "own", Dir: "/srv/own"}, {Name: service, Service: "web", Dir: "/srv/web"}},
			Alarms: []*apiv1.Alarm{
				{Code: "mirror-failing", Subject: "own"},
				{Code: "mirror-failing", Subject: service},
				{Code: "trigger-failed", Subject: service},
				{Code: "clock-off", Subject: "web"}, // a host of that name
			},
		}
	}
	named := status("web")
	if got := ServicesByDir(named); !proto.Equal(got, status("/srv/web")) {
		t.Errorf("by directory: %v", got)
	}
	if !proto.Equal(named, status("web")) {
		t.Errorf("the argument changed: %v", named)
	}
	if got := ServicesByName(status("/srv/web")); !proto.Equal(got, named) {
		t.Errorf("by name: %v", got)
	}
}
