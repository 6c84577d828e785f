package importer

import (
	"path"
	"strings"

	"syncagent/agent/batch"
	"syncagent/internal/record"
)

// streamNames tells at the end of a stream which names it had in some directories. Which ones matter is not known before, so all names
// go to a Spool.
type streamNames struct {
	all     batch.Spool
	indexed map[[16]byte]bool // by hashOf
}

// add notes the name of a file. Of a name that cannot be a path, the directories above it still count.
func (s *streamNames) add(name string) {
	name = name[:min(len(name), record.MaxPath)]
	s.all.Add(strings.ReplaceAll(name, "\n", "\x00"))
}

// index prepares has for the files and directories directly in some directories, and frees the rest. The top is ".". Unless
// there are no such directories, it calls visit with every name.
func (s *streamNames) index(within map[string]bool, visit func(name string)) error {
	defer s.all.Close()
	if len(within) == 0 {
		return nil
	}
	s.indexed = map[[16]byte]bool{}
	return s.all.Each(func(name string) error {
		visit(name)
		for above := range splits(name + "/") {
			if within[path.Dir(above)] {
				s.indexed[hashOf(above)] = true
			}
		}
		return nil
	})
}

func (s *streamNames) has(name string) bool { return s.indexed[hashOf(name)] }
