package api

import (
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
)

// ServicesByDir returns a status that calls each service by its directory, as scripts expect. Mirror.service keeps the name.
func ServicesByDir(r *apiv1.StatusResponse) *apiv1.StatusResponse {
	return renameServices(r, (*apiv1.Mirror).GetDir)
}

// ServicesByName returns a status that calls each service by its name, for people.
func ServicesByName(r *apiv1.StatusResponse) *apiv1.StatusResponse {
	return renameServices(r, (*apiv1.Mirror).GetService)
}

// renameServices changes what the services are called, in the subjects of their alarms too.
func renameServices(r *apiv1.StatusResponse, nameOf func(*apiv1.Mirror) string) *apiv1.StatusResponse {
	out := proto.CloneOf(r)
	names := map[string]string{}
	for _, m := range out.GetMirrors() {
		if m.GetService() != "" {
			names[m.GetName()] = nameOf(m)
			m.Name = nameOf(m)
		}
	}
	for _, a := range out.GetAlarms() {
		name, ok := names[a.GetSubject()]
		if ok && alarmcode.IsOfMirror(a.GetCode()) {
			a.Subject = name
		}
	}
	return out
}
