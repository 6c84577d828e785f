package config

import (
	"slices"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

// lock checks the restart_lock of a mirror or template.
func (k *check) lock(e entry, key, lock string) {
	clean, err := record.CleanPrefix(lock)
	_, isMirror := e["dir"]
	prefix := ""
	if isMirror && e.has("prefix") {
		prefix = e["prefix"].value.String()
	}
	triggered := func(t TriggerConfig) bool {
		path, err := record.CleanPrefix(t.Path)
		return err == nil && prefix != "" && prefixesOverlap(prefix, path)
	}
	switch {
	case err != nil, record.Reserved(clean):
		k.prefix(key, lock)
	case clean == "/":
		k.add(key, "want a prefix of its own, such as /locks/etcd")
	case selfpath.In(clean):
		k.add(key, "with %s each host would have a lock of its own; want the same prefix on all, such as /locks/etcd", selfpath.Word)
	case prefix != "" && prefixesOverlap(prefix, clean):
		k.add(key, "%s overlaps the mirror's prefix %s, so taking the lock would change its files; want a prefix outside, such as /locks/etcd", clean, prefix)
	case !e.has("on_change") && !e.has("triggers_dir") && !slices.ContainsFunc(k.triggers, triggered):
		k.add(key, "there is no on_change or other command that could wait for it")
	}
}
