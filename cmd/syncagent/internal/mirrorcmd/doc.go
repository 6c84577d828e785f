// Package mirrorcmd has the commands that keep files up to date: mirror, render and services.
//
// It turns flags into the settings of the agent's own mirrors and templates, and runs them with the same code, agent/mirrors. Mirror
// and render --follow block until they are interrupted. With --service they write a systemd service instead (service.go).
package mirrorcmd
