package writer

import (
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/firstsync"
)

// warnings collects what the agent says about the puts of a command, so that a million of them cost one message.
type warnings struct {
	noReader  batch.Named
	notSynced bool
}

func (w *warnings) add(r *apiv1.WriteResponse) {
	w.notSynced = w.notSynced || r.GetNotSynced()
	for _, path := range r.GetNoReader() {
		w.noReader.Add(path)
	}
}

// printWarnings prints the warnings about the writes so far.
func (w *Writer) printWarnings() {
	if w.warnings.notSynced {
		w.env.Warn("%s: this replaces values that it has not seen, and is void if the present policy does not allow it", firstsync.Cause)
	}
	if paths := w.warnings.noReader; paths.Count > 0 {
		w.env.Warn("no host may read %s: the value stays on this host, and reaches no mirror", paths)
		w.env.Hint("check the path; `syncagent acl show` lists the rights")
	}
	w.warnings = warnings{}
}
