package writer

import (
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/firstsync"
)

// warnings collects what the agent says about the puts of a command, so that a million of them cost one message.
type warnings struct {
	modeUnknown batch.Named // only from an agent of 0.9.0; later ones refuse such a put
	noReader    batch.Named
	notSynced   bool
}

func (w *warnings) add(r *apiv1.WriteResponse, ops []*apiv1.Op) {
	w.notSynced = w.notSynced || r.GetNotSynced()
	for _, path := range r.GetModeUnknown() {
		// In a write that a client has signed, the agent cannot see that the user has asked for no mode.
		chosen := slices.ContainsFunc(ops, func(op *apiv1.Op) bool {
			return op.GetPut().GetDefaultMode() && !op.GetPut().GetNarrow() && op.GetPut().GetPath() == path
		})
		if !chosen {
			w.modeUnknown.Add(path)
		}
	}
	for _, path := range r.GetNoReader() {
		w.noReader.Add(path)
	}
}

// printWarnings prints the warnings about the writes so far.
func (w *Writer) printWarnings() {
	if w.warnings.notSynced {
		w.env.Warn("%s: this replaces values that it has not seen, and is void if the present policy does not allow it", firstsync.Cause)
	}
	if paths := w.warnings.modeUnknown; paths.Count > 0 {
		w.env.Warn("this host cannot know the earlier mode, so more users may be able to read the files: %s", paths)
		w.env.Hint("`syncagent put PATH @FILE --mode MODE` sets the mode of a path")
	}
	if paths := w.warnings.noReader; paths.Count > 0 {
		w.env.Warn("no host may read %s: the value stays on this host, and reaches no mirror", paths)
		w.env.Hint("check the path; `syncagent acl show` lists the rights")
	}
	w.warnings = warnings{}
}
