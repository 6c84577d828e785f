package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"syncagent/internal/filemode"
	"syncagent/sync/mirror/internal/plan"
)

// setModes decides the modes of an edit that has its content.
func (pub *publisher) setModes(e *edit) error {
	i := e.item
	e.stored, e.bare = i.Modes(pub.o.PreserveMode, pub.o.fileMode())
	if e.stored != e.bare || i.Bare != nil {
		hasKey, err := pub.hasKey(e)
		if err != nil {
			return err
		}
		if hasKey { // no directory opens it
			i.Bare = nil
			e.stored, _ = i.Modes(pub.o.PreserveMode, pub.o.fileMode())
			e.bare = e.stored
		}
	}
	e.recognised = i.Desired.Recognised && e.stored == i.Desired.SourceMode
	if !e.recognised { // naming the mode would end the mark
		e.Mode, e.NoMode = e.stored, e.stored == 0 && i.Desired.SourceMode != 0
	}
	return nil
}

func (pub *publisher) hasKey(e *edit) (bool, error) {
	if !e.large {
		return filemode.HasKey(e.Value), nil
	}
	content, err := pub.dir.files().OpenUnchanged(e.item.Path, e.item.OnDisk.Fingerprint)
	if err != nil {
		return false, err
	}
	defer content.Close() //nolint:errcheck // read only
	return filemode.ReadsKey(content)
}

// keptModes has the modes of paths that show no value, by path of the source. A nil one says that the source keeps none.
type keptModes map[string]uint16

// keptModes asks about the new files in closed directories. Their paths may have had a private value, which no directory may open.
func (pub *publisher) keptModes(ctx context.Context, items []plan.Item) (keptModes, error) {
	keeper, keeps := pub.sink.(ModeKeeper)
	if !keeps {
		return nil, nil
	}
	var paths []string
	for _, i := range items {
		if !i.HasDesired && i.Closed != 0 && pub.checkPath(i.Path) == nil {
			paths = append(paths, pub.o.absolute(i.Path))
		}
	}
	all := keptModes{}
	for some := range slices.Chunk(paths, maxEdits) {
		known, err := keeper.KeptModes(ctx, some)
		if err != nil && !errors.Is(err, ErrRefused) { // the write reports a refusal
			return nil, err
		}
		maps.Copy(all, known)
	}
	return all, nil
}

// bareOf returns edit.bare with regard to the mode that its path has kept.
func (k keptModes) bareOf(e edit) uint16 {
	if k == nil || e.item.HasDesired || e.bare == e.stored {
		return e.bare
	}
	kept, known := k[e.Path]
	if !known || filemode.Private(kept) {
		return e.stored
	}
	return cmp.Or(e.bare, kept)
}
