package writer

import (
	"fmt"
	"io"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/printable"
)

// output is what a failed command has printed, with the first host that is known to have run it.
type output struct{ host, text string }

// outputs are the different texts of the commands that have failed.
type outputs []output

// outputsOf returns what the commands of the hosts that have failed have printed, each text once.
func outputsOf(hosts []*apiv1.HostProgress) (all outputs) {
	for _, h := range hosts {
		if h.GetError() != "" {
			all = all.with(h.GetName(), h.GetActivity().GetOutput())
		}
	}
	return all
}

// with adds a text, unless it is empty or there already. A host has one: a second try may have printed another time or file name.
func (all outputs) with(host, text string) outputs {
	if text == "" || slices.ContainsFunc(all, func(o output) bool { return o.host == host || o.text == text }) {
		return all
	}
	return append(all, output{host, text})
}

func (all outputs) print(w io.Writer, width int) {
	for _, o := range all {
		fmt.Fprintln(w, cli.Fit(printable.Text(fmt.Sprintf("output on %s: %s", o.host, o.text)), width))
	}
}

// withholdsOutput reports whether a host has failed, and share_output would show what its command printed.
func withholdsOutput(h *apiv1.HostProgress) bool {
	return h.GetError() != "" && h.GetActivity().GetOutputWithheld()
}
