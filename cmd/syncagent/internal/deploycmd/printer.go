package deploycmd

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/valuediff"
)

// The parts of a deploy file, as the output names them.
const (
	partPolicy   = "policy"
	partServices = "services"
	partValues   = "values"
)

// planPrinter prints the differences, part by part.
type planPrinter struct {
	env   *cli.Env
	parts []string // that differ
}

// print prints one line of JSON, or a text below the heading of its part.
func (p *planPrinter) print(part string, fields any, text string) {
	first := !slices.Contains(p.parts, part)
	if first {
		p.parts = append(p.parts, part)
	}
	p.env.Show(fields, func() {
		if first {
			fmt.Fprintf(p.env.Stdout, "%s:\n", part)
		}
		for line := range strings.Lines(text) {
			fmt.Fprintln(p.env.Stdout, "  "+strings.TrimSuffix(line, "\n"))
		}
	})
}

// remark prints a difference that has no details.
func (p *planPrinter) remark(part, kind, text string) {
	p.print(part, map[string]string{"part": part, "type": kind, "message": text}, text)
}

func (p *planPrinter) policy(name string, plan *policyedit.Plan) {
	differences := plan.Differences()
	p.differences(differences)
	switch {
	case plan.Drift:
		p.drift(partPolicy)
	case len(differences) == 0:
		p.remark(partPolicy, "text", name+" has other comments or another layout, and changes no rule")
	}
}

func (p *planPrinter) drift(part string) {
	p.remark(part, "drift", "this is drift, which only apply --overwrite undoes")
}

func (p *planPrinter) value(d *valuediff.Difference) {
	p.print(partValues, struct {
		Part string `json:"part"`
		*valuediff.Difference
	}{partValues, d}, d.String())
}

// differences prints lines and rights of a policy.
func (p *planPrinter) differences(all []policyedit.Difference) {
	for _, d := range all {
		d.Fields["part"] = partPolicy
		p.print(partPolicy, d.Fields, d.Text)
	}
}
