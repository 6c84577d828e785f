package client

import "syncagent/agent/api"

// lacksRegistered reports whether an error comes from an agent of 0.10.0, which does not know the field registered_among.
func lacksRegistered(err error) bool { return api.CodeOf(err) == api.CodeBadRequest }
