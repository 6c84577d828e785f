package mirrors

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
	"syncagent/sync/trigger"
)

// ReportMirror is Mirror.Report for a mirror that New did not make. Triggers may be nil.
func ReportMirror(ctx context.Context, c *client.Client, m *mirror.Mirror, mode mirror.Mode, triggers *trigger.Runner) error {
	return (&Mirror{Mirror: m, mode: string(mode), title: m.Status().Dir, triggers: triggers}).Report(ctx, c)
}

// ReportTemplate is ReportMirror for the mirror that keeps the file of a template. Of the configuration only Destination and Prefix
// count.
func ReportTemplate(ctx context.Context, c *client.Client, m *mirror.Mirror, source *template.Source, tc *config.TemplateConfig, triggers *trigger.Runner) error {
	return (&Mirror{Mirror: m, mode: api.ModeTemplate, title: tc.Title(), triggers: triggers, template: source, rendered: tc}).Report(ctx, c)
}

// Serve keeps the files until ctx ends, and reports to the agent of this host. Without one nothing waits for other hosts.
func (one *Mirror) Serve(ctx context.Context, c *client.Client) error {
	if c == nil {
		one.withoutWaves("they need the agent of this host, and --server names another")
		return one.runUnlessHung(ctx, &paths{})
	}
	one.prepare = prepareBy(c)
	reports, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	var reporting sync.WaitGroup
	one.endReports = func() { stop(context.Cause(ctx)); reporting.Wait() }
	defer func() {
		one.superseded.Store(one.awaitsValue && errors.Is(context.Cause(ctx), ErrSuperseded))
		if !one.superseded.Load() {
			one.endReports()
		}
	}()
	reporting.Go(func() {
		if err := one.Report(reports, c); err != nil && reports.Err() == nil {
			one.log.Info("the agent takes no reports of this mirror: its status and rollouts do not show it", "error", err)
		}
	})
	return one.runUnlessHung(ctx, &paths{})
}

// AwaitValue says, before Serve, that the prefix may turn out to be a single value, for which another mirror will take over. Until it
// has files, this one counts as a mirror of that value that is not there yet. If Serve ends with ErrSuperseded, the reports go on until
// the agent knows the other mirror (see TakeOver) or end is called: a write that waits for mirrors would find none in between.
func (one *Mirror) AwaitValue() (end func()) {
	one.awaitsValue, one.endReports = true, func() {}
	return func() { one.endReports() }
}

// TakeOver says, before Serve, that this mirror takes the place of one that has ended with ErrSuperseded. That may be nil.
func (one *Mirror) TakeOver(from *Mirror) { one.predecessor = from }

// withoutWaves lets changes go live at once from now on, and says so if the mirror has waves.
func (one *Mirror) withoutWaves(why string) {
	one.WaitNoMore()
	if steps, _ := one.Waves(); len(steps) > 0 {
		cmp.Or(one.log, slog.Default()).Warn("waves do not work for this mirror: it takes every change at once", "reason", why)
	}
}

// reconnectTime is how long after an outage of the agent a failing mirror is reported as starting, and retried with every report. The
// outage has made it fail: its own delay of up to 30 s would keep its files old, and each restart of the agent would raise an alarm.
const reconnectTime = 5 * time.Second

// afterTurn is the pause after a change has got its turn. The agent answers at once for as long as that change is reported, and a mirror
// that is busy with a probe or a command takes it only later. Without a pause both would spin until then.
const afterTurn = 20 * time.Millisecond

// Report tells the agent of this host about the mirror, which runs in this process, until ctx ends. So rollouts, waits and the agent's
// status know of it. It returns an error if the agent does not take reports.
func (one *Mirror) Report(ctx context.Context, c *client.Client) error {
	waves, hold := one.Waves()
	r := &apiv1.ReportMirrorRequest{Id: cmp.Or(one.reportID, rand.Text()), Waves: waves}
	if len(waves) > 0 { // else only the probe has a hold, and agents refuse it
		r.HoldMs = hold.Milliseconds()
	}
	var revision uint32       // of the agent, by its last answer
	var away time.Time        // when the agent last did not answer
	var accepted, warned bool // the agent has taken a report; the log says that it takes none at present
	for ctx.Err() == nil && !one.relieved.Load() {
		status := one.Status()
		if status.State == mirror.StateFailing && time.Since(away) < reconnectTime {
			one.RetryNow()
			status.State, status.LastError, status.Cause = mirror.StateStarting, "", ""
		}
		if one.superseded.Load() { // the value was its problem
			status.State, status.LastError, status.Cause, status.Problems = mirror.StateSyncing, "", "", nil
		}
		r.Mirror, r.Triggers = mirrorStatus(one.service, one.mode, status), triggerStatus(one.triggers)
		if r.Tests == 0 { // the agent has not said that it knows revision 1
			r.Mirror.Unchecked = ""
		}
		if revision < 2 {
			r.Mirror.Cause = ""
		}
		r.Include, r.Exclude = one.Patterns()
		if one.template != nil {
			r.Uses = one.template.UsedPaths()
		}
		change := one.Waiting()
		r.Waiting = waitingValues(one.valuesOf(change))
		r.Refused, r.Behind, r.BehindKnown, r.Grounds, r.TryResult = nil, nil, false, 0, 0
		try := one.LastTry()
		if r.Tests != 0 { // the agent knows revision 1
			good := one.lastGood()
			r.Refused, r.Behind, r.BehindKnown = waitingValues(one.valuesOf(one.Refused())), waitingValues(good.behind), good.known
			r.Grounds = uint32(try.Grounds)
		}
		if revision >= 3 {
			r.TryResult = uint32(try.Result)
		}
		api.RepairText(r)
		answer, err := c.Mirrors.ReportMirror(ctx, connect.NewRequest(r))
		r.Answers, r.Result = nil, nil
		newer := r.Tests != 0
		r.Tests, r.ShareOutput, revision = 0, false, 0
		if answer != nil {
			revision = answer.Msg.GetRevision()
		}
		if revision >= 1 {
			r.Tests, r.ShareOutput = one.waveSettings().Tests, one.shareOutput
		}
		switch e := kv.ErrorOf(err); {
		case e == nil:
			accepted, warned = true, false
			if one.predecessor != nil {
				one.predecessor.relieved.Store(true) // if its report were cut short, the agent would take it for gone
			}
		case ctx.Err() != nil:
			continue
		case e.Code == api.CodeUnreachable, e.Code == api.CodeStopping:
			away = time.Now()
			pause.For(ctx, time.Second)
			continue
		case e.Code == api.CodeBusy, e.Code == api.CodeTimeout, e.Code == api.CodePrecondition, newer: // the last: an earlier release may run again
			pause.For(ctx, time.Second) // changes wait meanwhile
			continue
		case accepted && len(waves) > 0: // the waves have worked, so an error must not switch them off
			if !warned {
				cmp.Or(one.log, slog.Default()).Error("the agent refuses the reports of this mirror: changes wait until it takes them again", "error", err)
			}
			warned = true
			pause.For(ctx, time.Second)
			continue
		default:
			one.withoutWaves("the agent takes no reports of this mirror")
			return err
		}
		one.Decide(change, turnOf(answer.Msg.GetTurn()))
		if answer.Msg.GetTurn().GetTake() {
			pause.For(ctx, afterTurn)
		}
		for _, q := range answer.Msg.GetQuestions() {
			r.Answers = append(r.Answers, one.answer(q))
		}
		if command := answer.Msg.GetCommand(); command != nil {
			r.Result, err = one.do(ctx, command)
			if e := kv.ErrorOf(err); e != nil {
				r.Result.Error = &apiv1.ErrorInfo{Code: string(e.Code), Message: e.Message, Hint: e.Hint}
			}
		}
	}
	if endedOnPurpose(ctx) || one.superseded.Load() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		r.Ended = true
		_, _ = c.Mirrors.ReportMirror(last, connect.NewRequest(r)) // the agent may be gone, too
	}
	return nil
}

// ErrHangup is the cause of a context that ended with the terminal of its process.
var ErrHangup = errors.New("the terminal was closed")

// ErrSuperseded is the cause of a context that ends because the process replaces its mirror by another one.
var ErrSuperseded = errors.New("another mirror takes its place")

// endedOnPurpose reports whether somebody at a terminal ended a process, whose context this is. A service manager stops services by
// SIGTERM, also when the host goes down.
func endedOnPurpose(ctx context.Context) bool {
	cause := context.Cause(ctx)
	return errors.Is(cause, ErrHangup) || errors.Is(cause, ErrSuperseded) ||
		cause != nil && strings.HasPrefix(cause.Error(), os.Interrupt.String()) // see signal.NotifyContext
}

func (one *Mirror) answer(q *apiv1.MirrorQuestion) *apiv1.MirrorAnswer {
	a := &apiv1.MirrorAnswer{Path: q.GetPath(), Version: q.GetVersion()}
	v, _, _ := record.ParseVersion(q.GetVersion()) // of the agent
	if q.GetAwaited() {
		one.hurry(q.GetPath(), v)
	}
	p, failed, mirrored := one.file(q.GetPath(), v, !q.GetDeleted())
	if !mirrored {
		a.LeftOut = true
		return a
	}
	a.Missing, a.Trial, a.Due, a.Fault, a.TriggerFault = p.Missing, p.Trial, p.Due, p.Fault, failed
	a.FileVersion, a.FaultVersion = versionText(p.Version), versionText(p.FaultOf)
	return a
}

// versionText returns a version as a field that is empty for none.
func versionText(v record.Version) string {
	if v.IsZero() {
		return ""
	}
	return v.String()
}

// turnOf returns what the agent says about a change that waits. It says nothing if its version does not know waves, or if no value
// has changed; then nobody is waited for.
func turnOf(t *apiv1.MirrorTurn) mirror.Turn {
	return mirror.Turn{Take: t == nil || t.GetTake(), Held: t.GetHeld(), Why: t.GetWhy()}
}
