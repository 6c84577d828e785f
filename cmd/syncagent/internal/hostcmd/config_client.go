//go:build !linux || client

package hostcmd

import (
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// configuredID fails: a client knows no agent but the one that does not answer.
func configuredID(_ *cli.Env, why error) (*apiv1.IDResponse, error) { return nil, why }
