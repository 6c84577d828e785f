// Package schematest checks rows for tests.
package schematest

import (
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
)

// CheckChains holds the state of the chains against what the rows say.
func CheckChains(v disk.View, d *chain.State) error {
	stored, err := schema.LoadChains(v)
	if err != nil {
		return err
	}
	forks, err := schema.FindForks(v)
	if err != nil {
		return err
	}
	slices.SortFunc(forks, chain.Compare)
	want := slices.SortedFunc(maps.Keys(d.Forks), chain.Compare)
	if got := slices.SortedFunc(maps.Keys(stored.Forks), chain.Compare); !slices.Equal(got, want) || !slices.Equal(stored.Heads(), d.Clone().Heads()) {
		return fmt.Errorf("the rows have heads %v and forks %v, the state has %v and %v", stored.Heads(), got, d.Clone().Heads(), want)
	}
	if len(d.Marks) == 0 && !slices.Equal(forks, want) {
		return fmt.Errorf("an upgrade finds the forks %v, want %v", forks, want)
	}
	return nil
}
