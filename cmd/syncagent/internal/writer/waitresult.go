package writer

import (
	"cmp"
	"slices"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/printable"
)

// result is what a successful wait has seen of each host, by its peer ID.
type result struct {
	hosts   map[string]hostResult
	changed bool // the command has written something
	// overwritten says that a host showed a later write at one of the paths. That satisfies a wait, so the host may never have had the change.
	overwritten bool
	mirroring   []string // the IDs of the hosts at which a mirror has reached the stage

	// The paths from whose stored modes a file_mode takes read access, and the names of the hosts where it does.
	limited, limitedOn []string
}

type hostResult struct {
	reached bool // it has brought some part of the paths to the stage
	behind  bool // it was not seen to do so with another part, since enough others had
}

// add takes the answer about one part of the paths. With named hosts, only these count. Written tells new versions from those that the
// command has found in place.
func (res *result) add(r *apiv1.WaitResponse, named []string, written bool) {
	if res.hosts == nil {
		res.hosts = map[string]hostResult{}
	}
	res.changed = res.changed || written
	for _, h := range r.GetHosts() {
		if !isAwaited(h, named) {
			continue
		}
		its := res.hosts[h.GetPeerId()]
		switch {
		case slices.Contains(r.GetStored(), h.GetName()):
			its.reached = true
		case !h.GetUnmirrored():
			its.behind = true
		}
		res.hosts[h.GetPeerId()] = its
		if its.reached && !h.GetUnmirrored() {
			res.mirroring = withName(res.mirroring, h.GetPeerId())
		}
		for _, path := range h.GetActivity().GetLimited() {
			res.limited, res.limitedOn = withName(res.limited, path), withName(res.limitedOn, h.GetName())
		}
	}
}

// noteLater takes the answer about the paths of one of the command's own writes.
func (res *result) noteLater(r *apiv1.WaitResponse, write string) {
	isLater := func(h *apiv1.HostProgress) bool {
		return h.GetVersion() > write && !strings.HasPrefix(h.GetVersion(), write)
	}
	res.overwritten = res.overwritten || slices.ContainsFunc(r.GetHosts(), isLater)
}

// text is empty if no host was seen to reach the stage. It never says that a host has reloaded: a host whose files stay the same reaches
// every stage without a command.
func (res *result) text(stage apiv1.Stage) string {
	reached := 0
	for _, h := range res.hosts {
		if h.reached && !h.behind {
			reached++
		}
	}
	switch {
	case reached == 0:
		return ""
	case !res.changed:
		return "nothing has changed, and " + hostsHave(reached) + " the values"
	case res.overwritten:
		return "a later write has replaced the change or a part of it: " + hostsHave(reached) + " one or the other"
	case stage == apiv1.Stage_STAGE_STORED:
		return hostsHave(reached) + " stored the change"
	}
	return hostsHave(reached) + " applied the change"
}

func hostsHave(n int) string { return printable.Plural(n, "host has", "hosts have") }

// noteLimited names the paths whose files have not got the read access of their stored modes.
func (w *Writer) noteLimited() {
	if res := &w.result; len(res.limited) > 0 {
		w.env.Note("on %s, the mirror's file_mode lets fewer users read these files than their stored modes allow: %s",
			cli.Some(res.limitedOn), cli.Some(res.limited))
	}
}

// NoteResult says how many hosts AwaitHosts has seen at the stage. Only a terminal gets that for a plain --wait: cron would mail it.
func (w *Writer) NoteResult() {
	stage := w.wait.GetStage()
	terminalOnly := w.furthest || stage == apiv1.Stage_STAGE_STORED
	if w.env.JSON() || (terminalOnly && !w.env.StderrIsTerminal()) {
		return
	}
	text := cmp.Or(w.result.text(stage), w.copies.text(apiv1.Stage_STAGE_STORED))
	if text != "" {
		w.env.Note("%s", text)
	}
}
