package source

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
)

// WithName returns a copy of a Source from InAgent that knows the name of its host.
func WithName(s Source, name func() string) Source {
	s.name = name
	return s
}

// HostName implements template.Namer. It returns what {self} stands for.
func (s Source) HostName(ctx context.Context) (name string, err error) {
	switch {
	case s.name != nil:
		name = s.name()
	case s.Client != nil:
		id, err := s.Client.Agent.ID(ctx, connect.NewRequest(&apiv1.IDRequest{}))
		if err != nil {
			return "", err
		}
		name = id.Msg.GetSelf()
	}
	if name == "" {
		return "", errors.New("the policy has no name for this host yet")
	}
	return name, nil
}
