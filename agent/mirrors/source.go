package mirrors

import (
	"syncagent/agent/client"
	"syncagent/agent/source"
)

// This file offers agent/source to the command line and to other programs, which cannot import that package.

// Source gives mirrors and templates the values of an agent, and takes their edits: it is the only mirror.Source, mirror.Sink and
// template.Store. The agent's own mirrors and mirrors in other processes differ only in the transport of its calls.
//
// Another process makes one as Source{Client: c}, and passes it to New or NewTemplate. For a template that may read only a part of
// the store, it also sets Prefix.
type Source = source.Source

// ForFiles has the agent answer a client from now on with what files of its host show: see package staging.
func ForFiles(c *client.Client) { source.ForFiles(c) }

// ForPublishing is ForFiles for a mirror that publishes, and so takes no rollouts.
func ForPublishing(c *client.Client) { source.ForPublishing(c) }
