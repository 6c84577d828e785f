package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

const (
	// DefaultHold is how long all must be well after a step.
	DefaultHold = 10 * time.Second
	// DefaultTimeout is how long a step may take.
	DefaultTimeout = 10 * time.Minute

	heartbeatEvery   = 30 * time.Second // between two writes of the command that takes the steps
	heartbeatTimeout = 2 * time.Minute  // after that the command counts as gone
	outcomeTTL       = 24 * time.Hour   // how long the outcome can be read
)

// Change is a new value, or the end of a path.
type Change struct {
	Path   string // absolute, below the prefix
	Value  []byte
	Mode   *uint32 // nil: that of the path
	Remove bool

	Recognised bool // beside Mode, as in client.Entry
}

// Status is a rollout as it stands in the store.
type Status struct {
	Plan
	Reached
	Driver
	Prefix string
	Seen   time.Time // when its driver last wrote

	plan, reached, driver string // versions; those that this process has written lack the number of the path
	ended                 string // the version of the last write, if this process has made it
	coverage              coverage
}

// Ended reports whether nothing is left of the rollout but how it ended.
func (s *Status) Ended() bool { return s.State == Done || s.State == TakenBack }

// Driven reports whether somebody takes the steps.
func (s *Status) Driven() bool { return s.State == Running && time.Since(s.Seen) < heartbeatTimeout }

// SilentSince returns from when on nobody has taken the steps, if this is the last that a driver wrote. One that runs writes again.
func (d Driver) SilentSince(written time.Time) time.Time {
	if d.State == Running {
		return written.Add(heartbeatEvery)
	}
	return written
}

// Get returns the rollout of a prefix, or how the last one ended. The error is client.ErrNotFound if there was none for a day.
func Get(ctx context.Context, c *client.Client, prefix string) (*Status, error) {
	s := &Status{Prefix: prefix}
	e, err := c.Get(ctx, DriverPath(prefix))
	if err != nil {
		return nil, err
	}
	s.Seen, s.driver = e.Written, e.Version
	if err := json.Unmarshal(e.Value, &s.Driver); err != nil {
		return nil, invalid(prefix, DriverPath(prefix))
	}
	s.Host = cmp.Or(e.Alias, s.Host) // who signed it; the text is only a claim
	if s.Ended() {
		return s, nil
	}
	e, err = c.Get(ctx, PlanPath(prefix))
	if err != nil {
		return nil, err
	}
	plan, err := ParsePlan(e.Value)
	if err != nil {
		return nil, invalid(prefix, PlanPath(prefix))
	}
	s.Plan, s.plan = *plan, e.Version
	e, err = c.Get(ctx, ReachedPath(prefix))
	if err != nil {
		return nil, err
	}
	s.reached = e.Version
	var value reachedValue
	if err := json.Unmarshal(e.Value, &value); err != nil {
		return nil, invalid(prefix, ReachedPath(prefix))
	}
	s.Reached, s.coverage = value.Reached, value.coverage
	return s, nil
}

// ErrInvalid is wrapped when there is something else in the place of a rollout: any host that may write there can put it.
// TakeBack removes it.
var ErrInvalid = errors.New("not valid")

func invalid(prefix, at string) error {
	return &api.Error{Code: api.CodePrecondition, Message: "the rollout of " + prefix + " cannot be read: " + at + " is not valid",
		Hint: "syncagent rollout stop " + shell.Quote(prefix) + " removes it", Err: ErrInvalid}
}

// CheckIdle returns an error if a rollout of a prefix is under way.
func CheckIdle(ctx context.Context, c *client.Client, prefix string) error {
	running, err := Get(ctx, c, prefix)
	switch {
	case errors.Is(err, client.ErrNotFound):
		return nil
	case err != nil || running.Ended():
		return err
	}
	return &api.Error{Code: api.CodePrecondition, Message: "a rollout of " + prefix + " is under way, begun by " + running.Host,
		Hint: fmt.Sprintf("see `syncagent rollout status %s`", shell.Quote(prefix))}
}

// Check returns an error if these changes cannot be rolled out now: there are too many, or another rollout is in the way.
func Check(ctx context.Context, c *client.Client, prefix string, changes []Change) error {
	if err := CheckIdle(ctx, c, prefix); err != nil {
		return err
	}
	if len(changes) > MaxChanges {
		return &api.Error{Code: api.CodeTooLarge, Message: fmt.Sprintf("%d changes: a rollout has at most %d", len(changes), MaxChanges),
			Hint: "roll out a prefix further down first"}
	}
	for e, err := range c.List(ctx, prefix) { // in ascending order
		if err != nil {
			return err
		}
		if e.Path == prefix {
			return &api.Error{Code: api.CodePrecondition, Message: prefix + " is a value, not a prefix", Hint: "name the prefix above it, or one file with --from"}
		}
		break
	}
	var paths []string
	for _, change := range changes {
		paths = append(paths, change.Path)
	}
	if err := checkKnown(ctx, c, prefix, paths); err != nil {
		return err
	}
	return checkOthers(ctx, c, paths, func(*Status) bool { return true })
}

// checkKnown returns an error unless the agent shows the newest version of every path that changes. The plan names the versions that it
// replaces, and hosts that have another one would not take the change.
func checkKnown(ctx context.Context, c *client.Client, prefix string, paths []string) error {
	r := &apiv1.ListRequest{Prefix: prefix, Check: apiv1.Check_CHECK_ALL, Paths: paths}
	complete := func(gaps *apiv1.Gaps) error { return api.IncompleteError(prefix, gaps) }
	_, err := c.CheckedEntries(ctx, r, complete, func(*apiv1.Entry) error { return nil })
	return err
}

// checkOthers returns an error if a rollout of another prefix changes one of the same paths: hosts show the change of only one.
// It ignores the rollouts for which counts returns false.
func checkOthers(ctx context.Context, c *client.Client, paths []string, counts func(*Status) bool) error {
	others := map[string]*Status{} // by prefix; nil: none that could be in the way
	for _, changed := range paths {
		for at, prefix := "", changed; prefix != at; {
			at, prefix = prefix, path.Dir(prefix)
			other, known := others[prefix]
			if !known {
				var err error
				other, err = Get(ctx, c, prefix)
				if errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrNotArrived) || ctx.Err() != nil {
					return err
				}
				others[prefix] = other // nil also where the caller may not read
			}
			if other != nil && counts(other) && other.changes(changed) {
				return &api.Error{Code: api.CodePrecondition, Message: fmt.Sprintf("a rollout of %s, begun by %s, changes %s, too", prefix, other.Host, changed),
					Hint: fmt.Sprintf("wait for its end, see `syncagent rollout status %s`", shell.Quote(prefix))}
			}
		}
	}
	return nil
}

// changes reports whether a path is one of those that change.
func (s *Status) changes(at string) bool {
	return slices.ContainsFunc(s.Changes, func(r Replacement) bool { return path.Join(s.Prefix, r.Path) == at })
}

// paths returns the paths that change.
func (s *Status) paths() (paths []string) {
	for _, c := range s.Changes {
		paths = append(paths, record.Join(s.Prefix, c.Path))
	}
	return paths
}

// hasPlan reports whether a version at PlanPath is the plan of this rollout.
func (s *Status) hasPlan(version string) bool { return strings.HasPrefix(version, s.plan) }

// Only reports whether a path is all that changes.
func (s *Status) Only(at string) bool { return len(s.Changes) == 1 && s.changes(at) }

// Begin writes a change that no host takes yet, for Take to continue with.
func (d *Steps) Begin(ctx context.Context, prefix string, plan Plan, changes []Change) (*Status, error) {
	c, idle := d.Client, client.IfAbsent()
	if last, err := c.Get(ctx, DriverPath(prefix)); err == nil { // Check reports any error
		idle = client.IfVersion(last.Version)
	}
	if err := Check(ctx, c, prefix, changes); err != nil {
		return nil, err
	}
	shown := map[string]*client.Entry{}
	for e, err := range c.List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		shown[e.Path] = e
	}
	var ops []client.Op
	for _, change := range changes {
		r := Replacement{Path: record.Relative(prefix, change.Path), Remove: change.Remove}
		old := shown[change.Path]
		if old != nil {
			r.Replaces = old.Version
		}
		plan.Changes = append(plan.Changes, r)
		if !change.Remove {
			ops = append(ops, client.Put(FilePath(prefix, r.Path), change.Value, modeOf(change, old)))
		}
	}
	ops = append(ops, client.Put(PlanPath(prefix), toJSON(plan)), client.Put(ReachedPath(prefix), toJSON(Reached{Hosts: []string{}})),
		client.Put(DriverPath(prefix), toJSON(d.driver(Running)), idle))
	v, err := c.Batch(ctx, ops...)
	if errors.Is(err, client.ErrPrecondition) {
		return nil, cmp.Or(CheckIdle(ctx, c, prefix), err)
	}
	if err != nil {
		return nil, err
	}
	// The store may show the rollout of another host by now, so the status is not read from it.
	return &Status{Plan: plan, Driver: d.driver(Running), Prefix: prefix, Seen: time.Now(), plan: v, reached: v, driver: v}, nil
}

// modeOf returns the mode of a new value: its own, or that of the path.
func modeOf(change Change, old *client.Entry) client.Option {
	switch {
	case change.Mode != nil && *change.Mode != 0:
		return client.ModeOf(&client.Entry{Mode: fs.FileMode(*change.Mode), Recognised: change.Recognised})
	case change.Mode == nil && old != nil && old.Mode != 0:
		return client.ModeOf(old)
	}
	return client.DefaultMode()
}

// Finish writes the change for real, and ends the rollout. If somebody has written one of the paths meanwhile, the error is
// client.ErrPrecondition; if the rollout has ended, ErrOther.
func (s *Status) Finish(ctx context.Context, c *client.Client) error {
	values := map[string]*client.Entry{}
	for e, err := range c.List(ctx, record.RolloutDir(s.Prefix), client.Values()) {
		if err != nil {
			return err
		}
		values[e.Path] = e
	}
	var ops []client.Op
	for _, r := range s.Changes {
		at, only := path.Join(s.Prefix, r.Path), client.IfVersion(r.Replaces)
		if r.Remove {
			ops = append(ops, client.Delete(at, only, client.AllowMissing())) // so that a missing value fails the condition
			continue
		}
		if r.Replaces == "" {
			only = client.IfAbsent()
		}
		e := values[FilePath(s.Prefix, r.Path)]
		if e == nil {
			return s.unlessEnded(ctx, c, fmt.Errorf("read the new value of %s: %w", at, client.ErrNotFound))
		}
		options := []client.Option{only}
		if e.Mode != 0 { // else the path keeps its own
			options = append(options, client.ModeOf(e))
		}
		ops = append(ops, client.Put(at, e.Value, options...))
	}
	return s.end(ctx, c, ops, Driver{Host: s.Host, State: Done})
}

// TakeBack ends the rollout without the change: all files are as they were. The error is ErrOther if it has ended already.
func (s *Status) TakeBack(ctx context.Context, c *client.Client, why string) error {
	return s.end(ctx, c, nil, Driver{Host: s.Host, State: TakenBack, Why: why})
}

// end deletes what a rollout has written, in one write with ops. The write requires this rollout's plan, since the next rollout of
// the prefix uses the same paths.
func (s *Status) end(ctx context.Context, c *client.Client, ops []client.Op, outcome Driver) error {
	own := client.IfVersion(s.plan)
	if s.plan == "" { // the plan could not be read
		own = client.AllowMissing()
	}
	ops = append(ops, client.Delete(PlanPath(s.Prefix), own), client.Delete(ReachedPath(s.Prefix), client.AllowMissing()),
		client.Put(DriverPath(s.Prefix), toJSON(outcome), client.TTL(outcomeTTL)))
	for e, err := range c.List(ctx, record.RolloutDir(s.Prefix)) { // and not the plan, which may be invalid
		if err != nil {
			return err
		}
		if strings.HasPrefix(e.Path, FilePath(s.Prefix, "")) && len(ops) < record.MaxSlots {
			ops = append(ops, client.Delete(e.Path, client.AllowMissing()))
		}
	}
	v, err := c.Batch(ctx, ops...)
	s.ended = v
	return s.unlessEnded(ctx, c, err)
}

// unlessEnded returns ErrOther in place of an error if the store does not show this rollout's plan any more.
func (s *Status) unlessEnded(ctx context.Context, c *client.Client, err error) error {
	if s.plan == "" || !errors.Is(err, client.ErrPrecondition) && !errors.Is(err, client.ErrNotFound) {
		return err
	}
	plan, failed := c.Get(ctx, PlanPath(s.Prefix))
	if errors.Is(failed, client.ErrNotFound) || (failed == nil && !s.hasPlan(plan.Version)) {
		return ErrOther
	}
	return err
}
