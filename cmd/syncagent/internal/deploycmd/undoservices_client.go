//go:build !linux || client

package deploycmd

import (
	"context"
	"slices"

	"syncagent/cmd/syncagent/internal/cli"
)

// The client cannot read a services file. It shows the rest of a change that has one, and refuses to undo it.

func (c *change) readServices(context.Context, *cli.Env) error {
	if c.GetServices() {
		c.services, c.values = &servicesChange{}, slices.DeleteFunc(c.values, isCopy)
	}
	return nil
}

func (*servicesChange) print(out *planPrinter) {
	out.remark(partServices, "unread", "only the program for Linux shows what has changed in the services file")
}

func (*servicesChange) items() []string { return nil }

func (u *undo) earlierServices(context.Context) (servicesUndo, []clash, error) {
	if u.change.services == nil {
		return nil, nil, nil
	}
	return nil, nil, cli.NeedsLinux("the undo of a services file")
}
