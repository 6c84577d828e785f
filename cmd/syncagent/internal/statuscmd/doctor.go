//go:build linux && !client

package statuscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/doctor"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/containers"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/unary"
)

type doctorOptions struct {
	bundle             string
	rewrite, backwards bool
}

// Doctor returns the command `syncagent doctor`.
func Doctor(env *cli.Env) *cobra.Command {
	var o doctorOptions
	cmd := &cobra.Command{
		Use:        "doctor [PEER]",
		SuggestFor: []string{"diagnose", "debug", "validate", "verify", "compare", "cmp"},
		Short:      "Troubleshoot this host, or compare its data with a peer",
		Long: `Check this host for common problems, and say how to fix each one. With PEER, compare this agent
with that one. The exit code is 1 if a check fails or something differs, and 0 for warnings.`,
		Example: `  # Check the configuration, keys, disk, clock, network, policy and mirrors
  syncagent doctor

  # Why does web2 have other values?
  syncagent doctor web2

  # Collect data for a bug report, without values or keys
  syncagent doctor --bundle report.tar.gz`,
		RunE: cli.RunWith(env, runDoctor, &o),
	}
	cmd.Flags().StringVar(&o.bundle, "bundle", "", "write diagnostic data for support to `FILE`")
	cmd.Flags().BoolVar(&o.rewrite, "scrub", false, "at the next start, erase the bytes of values that have left the history")
	cmd.Flags().BoolVar(&o.backwards, "reset-clock", false, "set the agent's clock back to the system clock, and withdraw its writes from the future")
	cmd.MarkFlagsMutuallyExclusive("scrub", "reset-clock", "bundle")
	return cmd
}

func runDoctor(ctx context.Context, env *cli.Env, args []string, o doctorOptions) error {
	env.Stdout.ForPeople()
	if len(args) > 0 && o != (doctorOptions{}) {
		return cli.Usagef("--scrub, --reset-clock and --bundle are for this host: leave out %s", args[0])
	}
	if len(args) > 0 {
		return compareWith(ctx, env, args[0])
	}
	cfg, err := env.LoadConfig(env.ConfigOverrides())
	noHost := env.ConfigFile == "" && (errors.Is(err, fs.ErrNotExist) || (err == nil && cfg.Network == ""))
	isClient := env.CheckNoClientFile() != nil
	if (isClient || (noHost && env.IsRemote())) && o == (doctorOptions{}) {
		return diagnoseRemote(ctx, env)
	}
	if err != nil {
		return showBadConfig(ctx, env, err)
	}
	if _, err := env.Dial(); err != nil { // the command line is wrong, and not the host
		return err
	}
	limited, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	switch {
	case o.backwards:
		return resetClock(ctx, env)
	case o.rewrite:
		return scrub(ctx, env)
	case o.bundle != "":
		return writeBundle(limited, env, o.bundle, cfg)
	}
	findings := doctor.Diagnose(limited, cfg, env.Agent(), env.Program.BuildInfo().Version)
	for _, stray := range env.IneffectiveVariables() {
		findings = append(findings, doctor.Finding{Check: "variables", Severity: doctor.SeverityWarn, Message: stray})
	}
	for _, w := range containers.OnHost(&cfg) {
		findings = append(findings, doctor.Finding{Check: "containers", Severity: doctor.SeverityWarn, Message: w.Message, Hint: w.Hint})
	}
	if ctx.Err() != nil {
		return ctx.Err() // interrupted: the findings are incomplete
	}
	return showFindings(env, findings)
}

// showBadConfig reports settings with which no check can run.
func showBadConfig(ctx context.Context, env *cli.Env, err error) error {
	f := cli.Classify(ctx, err)
	return showFindings(env, []doctor.Finding{{Check: "config", Severity: doctor.SeverityFail, Message: f.Message, Hint: f.Hint}})
}

// diagnoseRemote is doctor for a machine that is no host, and uses the agent of one.
func diagnoseRemote(ctx context.Context, env *cli.Env) error {
	if _, err := env.Dial(); err != nil {
		return showBadConfig(ctx, env, err)
	}
	limited, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	findings := doctor.DiagnoseRemote(limited, env.Agent())
	if ctx.Err() != nil {
		return ctx.Err()
	}
	env.Note("this checks the agent of --server; for its files, disk and ports, run `syncagent doctor` on its host")
	return showFindings(env, findings)
}

// resetTime is how long a reset may take without --timeout. The agent rewrites a part of its log.
const resetTime = 10 * time.Minute

func resetClock(ctx context.Context, env *cli.Env) error {
	r, err := unary.Call(ctx, cmp.Or(env.Timeout, resetTime), env.Agent().Agent.ResetClock, &apiv1.ResetClockRequest{})
	if err != nil {
		return err
	}
	result := map[string]any{"back_s": r.GetBackS()}
	if len(r.GetWithdrawn()) > 0 {
		result["withdrawn"] = r.GetWithdrawn()
	}
	env.Show(result, func() {
		back := time.Duration(r.GetBackS() * float64(time.Second))
		if back > 0 {
			fmt.Fprintf(env.Stdout, "set the agent's clock back by %s\n", back.Round(time.Second))
		}
		if len(r.GetWithdrawn()) > 0 {
			fmt.Fprintf(env.Stdout, "withdrew the writes from the future; repeat those that you still want:\n  %s\n", strings.Join(r.GetWithdrawn(), "\n  "))
		} else if back == 0 {
			fmt.Fprintln(env.Stdout, "the agent's clock is not ahead of this host's; nothing is changed")
		}
	})
	return nil
}

func scrub(ctx context.Context, env *cli.Env) error {
	_, err := cli.Ask(ctx, env, env.Agent().Agent.Scrub, &apiv1.ScrubRequest{})
	if api.CodeOf(err) == api.CodePrecondition { // the usual hint is about values, and the message says what to do
		return api.ErrorOf(err).WithHint("")
	}
	if err != nil {
		return err
	}
	env.Show(map[string]any{"scrub": "next start"}, func() { fmt.Fprintln(env.Stdout, "the store will be rewritten at the next start: restart the agent") })
	return nil
}

// showFindings fails if one of them is a failure.
func showFindings(env *cli.Env, findings []doctor.Finding) error {
	cli.ShowEach(env, findings, func(f doctor.Finding) any { return f }, func() {
		for _, f := range findings {
			printFinding(env, f)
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

func printFinding(env *cli.Env, f doctor.Finding) {
	const indent = "                 "
	word, shade := string(f.Severity), cli.Green
	switch f.Severity {
	case doctor.SeverityOK:
		if env.Quiet {
			return
		}
	case doctor.SeverityFail:
		word, shade = "FAIL", cli.Red
	case doctor.SeverityWarn:
		shade = cli.Yellow
	}
	fmt.Fprintf(env.Stdout, "%s %-10s %s\n", env.Stdout.Paint(shade, fmt.Sprintf("%-5s", word)), f.Check, strings.ReplaceAll(f.Message, "\n", "\n"+indent))
	if f.Hint != "" {
		fmt.Fprintln(env.Stdout, indent+strings.ReplaceAll(f.Hint, "\n", "\n"+indent))
	}
}

// writeBundle writes what support needs to a file with mode 0600.
func writeBundle(ctx context.Context, env *cli.Env, name string, cfg config.Config) error {
	f, err := userfile.Create(name, 0o600)
	if err == nil {
		err = f.Finish(doctor.Bundle(ctx, f, cfg, env.Agent(), env.Program.BuildInfo().Version, env.Program.BuildInfo()))
	}
	if err != nil {
		return cli.CreateFailure("bundle", name, err)
	}
	env.Note("wrote %s; review it before you send it, it names hosts, paths and settings. Send the agent's log too (journalctl -u syncagent)", name)
	return nil
}
