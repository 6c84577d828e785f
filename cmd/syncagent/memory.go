//go:build linux && !client

package main

import "syncagent/cmd/syncagent/internal/memory"

func init() { memory.Postpone() }
