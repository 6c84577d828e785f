package cli

import "syncagent/agent/services"

// Services returns what package services needs of the environment.
func (env *Env) Services() *services.Env {
	return &services.Env{Agent: env.Agent(), Log: env, ConfigFile: env.ConfigFile, Socket: env.Socket, Timeout: env.Timeout, Poll: env.Program.Poll}
}
