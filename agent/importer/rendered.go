//go:build linux && !client

package importer

import "syncagent/sync/mirror"

func renderedByTemplate(file string) (rendered, running bool) { return mirror.Rendered(file) }

func mirroredValue(file string) (path string, running bool) { return mirror.ValueIn(file) }
