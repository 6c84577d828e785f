package spec

import (
	"slices"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

// lock checks the restart_lock of a mirror or template.
func (k *checker) lock(key, lock string) {
	clean, _ := record.CleanPrefix(lock) // CheckPrefix has the error
	_, isMirror := k.settings["dir"]
	prefix := ""
	if isMirror && k.has("prefix") {
		prefix = k.settings["prefix"].value.String()
	}
	triggered := func(t Trigger) bool {
		path, err := record.CleanPrefix(t.Path)
		return err == nil && prefix != "" && PrefixesOverlap(prefix, path)
	}
	switch err := CheckPrefix(lock); {
	case err != nil:
		k.note(Refuses, key, err)
	case clean == "/":
		k.refuse(key, "want a prefix of its own, such as /locks/etcd")
	case selfpath.In(clean):
		k.refuse(key, "with %s each host would have a lock of its own; want the same prefix on all, such as /locks/etcd", selfpath.Word)
	case prefix != "" && PrefixesOverlap(prefix, clean):
		k.refuse(key, "%s overlaps the mirror's prefix %s, so taking the lock would change its files; want a prefix outside, such as /locks/etcd", clean, prefix)
	case !k.has("on_change") && !k.has("triggers_dir") && !slices.ContainsFunc(k.Triggers, triggered):
		k.refuse(key, "there is no on_change or other command that could wait for it")
	}
}

// PrefixesOverlap reports whether one of two prefixes covers the other, on some host. The second one must be clean.
func PrefixesOverlap(a, b string) bool {
	a, err := record.CleanPrefix(a)
	return err == nil && selfpath.Overlap(a, b)
}
