package importer

import (
	"context"
	"slices"
)

// withoutRegistered drops the paths that belong to a registration, also if their value has ended. A working copy or an old export has
// files for them, which would become ordinary values that outlast their hosts.
func (i *Importer) withoutRegistered(ctx context.Context, paths []string, have map[string]shown) ([]string, error) {
	var absent, registered []string
	for _, path := range paths {
		if have[path].registration {
			registered = append(registered, path)
		} else if have[path] == (shown{}) {
			absent = append(absent, path)
		}
	}
	if i.stored == nil || i.stored.values != nil { // else only the files are checked
		ended, err := i.Agent.Registered(ctx, absent)
		if err != nil {
			return nil, err
		}
		registered = append(registered, ended...)
	}
	for _, path := range registered {
		i.addRemark(registeredRemark, path)
	}
	i.skipped = append(i.skipped, registered...)
	return slices.DeleteFunc(paths, func(path string) bool { return slices.Contains(registered, path) }), nil
}
