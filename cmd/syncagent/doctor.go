package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/doctor"
)

type doctorOptions struct {
	bundle             string
	rewrite, backwards bool
}

var _ = command("", "look", (*cli).runDoctor, func(_ *cli, cmd *cobra.Command, o *doctorOptions) {
	cmd.Use = "doctor [PEER]"
	cmd.SuggestFor = []string{"diagnose", "debug", "validate", "verify", "compare", "cmp"}
	cmd.Short = "Find out what is wrong here, or why a peer has other data"
	cmd.Long = `Check for common problems: the configuration, keys and their modes, the agent and its alarms, the
disk, every bootstrap address over TCP or UDP, clocks, the policy, mirrors and triggers. This
changes nothing. Each problem comes with a hint on how to fix it. The exit code is 1 if a check
failed, and 0 if there are only warnings.

With PEER, compare this agent with that one: blocks, policies and clocks, and the version of every
path that both may read. For each path that differs, the output says why one side is behind: the
write has not arrived there, or the policy or the clock hides it. At most 1,000 paths are printed.
The exit code is 1 if something differs or the peer cannot be asked. PEER is an alias, a name or
the end of an ID. No values are transferred.

--reset-clock repairs a host that made writes while its clock was ahead. It sets the agent's
time back to the clock. Values with a time in the future are hidden until then; these paths
show earlier versions.

--scrub makes the agent rewrite its store at the next start, so that no deleted or withdrawn
value remains on the disk. This needs as much free disk space as the store has.

--bundle writes a .tar.gz for support to FILE: settings, findings, status, metrics and
goroutines. It contains no values, keys, policies or commands, but names of hosts and paths.`
	cmd.Flags().StringVar(&o.bundle, "bundle", "", "write diagnostic data for support to `FILE`")
	cmd.Flags().BoolVar(&o.rewrite, "scrub", false, "remove all traces of deleted values from the disk at the next start")
	cmd.Flags().BoolVar(&o.backwards, "reset-clock", false, "set agent time back to this host's clock")
	cmd.MarkFlagsMutuallyExclusive("scrub", "reset-clock", "bundle")
})

func (c *cli) runDoctor(ctx context.Context, words []string, o doctorOptions) error {
	if len(words) > 0 && o != (doctorOptions{}) {
		return usagef("--scrub, --reset-clock and --bundle are for this host: leave out %s", words[0])
	}
	if len(words) > 0 {
		return c.compareWith(ctx, words[0])
	}
	cfg, err := c.loadConfig(c.overrides())
	if err != nil {
		f := classify(ctx, err)
		return c.showFindings([]doctor.Finding{{Check: "config", Severity: doctor.SeverityFail, Message: f.Message, Hint: f.Hint}})
	}
	if _, err := c.dial(); err != nil { // the command line is wrong, and not the host
		return err
	}
	limited, cancel := c.bounded(ctx)
	defer cancel()
	switch {
	case o.backwards:
		return c.resetClock(ctx)
	case o.rewrite:
		return c.scrub(ctx)
	case o.bundle != "":
		return c.writeBundle(limited, o.bundle, cfg)
	}
	findings := doctor.Diagnose(limited, cfg, c.agent(), readBuildInfo().Version)
	for _, stray := range ineffectiveVariables() {
		findings = append(findings, doctor.Finding{Check: "variables", Severity: doctor.SeverityWarn, Message: stray})
	}
	if ctx.Err() != nil {
		return ctx.Err() // interrupted: the findings are incomplete
	}
	return c.showFindings(findings)
}

func (c *cli) resetClock(ctx context.Context) error {
	r, err := ask(ctx, c, c.agent().Agent.ResetClock, &apiv1.ResetClockRequest{})
	if err != nil {
		return err
	}
	result := map[string]any{"back_s": r.GetBackS()}
	until := r.GetUntil().AsTime().Format(time.RFC3339)
	if len(r.GetHidden()) > 0 {
		result["hidden"], result["until"] = r.GetHidden(), until
	}
	c.show(result, func() {
		back := time.Duration(r.GetBackS() * float64(time.Second))
		if back == 0 {
			fmt.Fprintln(c.stdout, "agent time is not ahead of this host's clock; nothing is changed")
			return
		}
		fmt.Fprintf(c.stdout, "set agent time back by %s; values written ahead of time are hidden until their time has come\n", back.Round(time.Second))
		if len(r.GetHidden()) > 0 {
			fmt.Fprintf(c.stdout, "they then replace newer writes: if you write one of these paths before %s, write it again after that time:\n  %s\n",
				until, strings.Join(r.GetHidden(), "\n  "))
		}
	})
	return nil
}

func (c *cli) scrub(ctx context.Context) error {
	if _, err := ask(ctx, c, c.agent().Agent.Scrub, &apiv1.ScrubRequest{}); err != nil {
		return err
	}
	c.show(map[string]any{"scrub": "next start"}, func() { fmt.Fprintln(c.stdout, "the store will be rewritten at the next start: restart the agent") })
	return nil
}

// showFindings fails if one of them is a failure.
func (c *cli) showFindings(findings []doctor.Finding) error {
	showEach(c, findings, func(f doctor.Finding) any { return f }, func() {
		for _, f := range findings {
			c.printFinding(f)
		}
	})
	failed := 0
	for _, f := range findings {
		if f.Severity == doctor.SeverityFail {
			failed++
		}
	}
	if failed > 0 {
		return api.Errorf("doctor", "%d of %d checks failed", failed, len(findings))
	}
	return nil
}

func (c *cli) printFinding(f doctor.Finding) {
	const indent = "                 "
	word, shade := string(f.Severity), green
	switch f.Severity {
	case doctor.SeverityOK:
		if c.quiet {
			return
		}
	case doctor.SeverityFail:
		word, shade = "FAIL", red
	case doctor.SeverityWarn:
		shade = yellow
	}
	fmt.Fprintf(c.stdout, "%s %-10s %s\n", c.stdout.paint(shade, fmt.Sprintf("%-5s", word)), f.Check, strings.ReplaceAll(f.Message, "\n", "\n"+indent))
	if f.Hint != "" {
		fmt.Fprintln(c.stdout, indent+strings.ReplaceAll(f.Hint, "\n", "\n"+indent))
	}
}

// writeBundle writes what support needs to a file with mode 0600.
func (c *cli) writeBundle(ctx context.Context, name string, cfg config.Config) error {
	f, err := createFile(name, 0o600)
	if err == nil {
		err = f.finish(doctor.Bundle(ctx, f, cfg, c.agent(), readBuildInfo().Version, readBuildInfo()))
	}
	if err != nil {
		return makeFailure("bundle", name, err)
	}
	c.note("wrote %s; review it before you send it, it names hosts, paths and settings. Send the agent's log too (journalctl -u syncagent)", name)
	return nil
}
