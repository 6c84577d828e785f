package spec

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"syncagent/sync/wave"
)

// Defaults and limits of commands.
const (
	DefaultTimeout     = 30 * time.Second
	MaxTimeout         = 24 * time.Hour
	MaxSplay           = time.Hour
	DefaultDebounceMin = 100 * time.Millisecond
)

// ChangeConfig says how a change of files goes live: what is run around it, and when. Mirrors and templates have these settings.
type ChangeConfig struct {
	// run before a change goes live; if it fails the old files stay
	Check []string `yaml:"check" is:"command" modes:"pull both" example:"[nginx, -t]" group:"commands" quiet:"true" flag:"shell <COMMAND> that checks a change before it goes live"`
	// run the check only with the files in place, and roll them back if it fails; each retry does so again
	CheckInPlace bool `yaml:"check_in_place" needs:"check" why:"to run" example:"true" group:"commands" quiet:"true" flag:"put the files in place for --check, and roll them back if it fails"`
	// run after a change is live; default: nothing. A plain string is run by the shell
	OnChange []string `yaml:"on_change" is:"command" modes:"pull both" example:"[systemctl, reload-or-restart, nginx]" group:"commands" quiet:"false" flag:"shell <COMMAND> that runs after a change"`
	// restore the old files if on_change fails
	Rollback bool `yaml:"rollback" needs:"on_change probe" why:"whose failure could be seen" example:"true" group:"commands" quiet:"true" flag:"restore the old files if --on-change fails"`
	// health check, run every second after on_change; it must keep passing for hold, or the change is rolled back
	Probe []string `yaml:"probe" is:"command" modes:"pull both" example:"[curl, -fsS, 'http://localhost/']" group:"commands" quiet:"true" flag:"health check: a shell <COMMAND> that must keep passing for --hold, or the change is rolled back"`
	// time limit for check, on_change and each run of probe, and for the application to come up
	Timeout Duration `yaml:"timeout" is:"timeout" example:"30s" group:"commands" quiet:"true" flag:"time limit <D> for --check, --on-change and each run of --probe, and for the application to come up"`
	// delay commands until the changes pause (not with rollback); files are not delayed
	Debounce Debounce `yaml:"debounce" conflicts:"rollback" why:"which runs on_change at once; only triggers wait" tolerated:"true" example:"{min: 100ms, max: 2s}" group:"commands" quiet:"true" flag:"run commands when nothing changed for <MIN[:MAX]>, at the latest MAX after a change (default 100ms:2s)"`
	// maximum random delay (jitter) of commands, so that hosts do not all restart an application together
	Splay Duration `yaml:"splay" is:"splay" conflicts:"rollback" why:"which runs on_change at once" example:"30s" group:"commands" quiet:"true" flag:"delay commands by a random time of up to <D>, different on each host"`
	// canary deploy: a change goes to one host first, then a tenth, then all (docs/rollouts.md); default: all at once
	Waves []string `yaml:"waves" is:"waves" modes:"pull both" tolerated:"true" example:"[1, 10%, all]" group:"waves" quiet:"true" flag:"deploy each change in steps such as <1,10%,all>: one canary host, a tenth, then the rest (default: all)"`
	// how long a wave must run without errors before the next one starts, and how long the probe must pass
	Hold Duration `yaml:"hold" example:"10s" group:"waves" quiet:"true" flag:"time <D> for which a wave must run without errors before the next starts, and --probe must pass (default 10s)"`
	// with waves: let --wait and `hosts PATH` show the output of a command that failed here; it may contain secrets
	ShareOutput bool `yaml:"share_output" needs:"waves" why:"setting, so no other host asks for the output" tolerated:"true" example:"true" group:"waves" quiet:"true" flag:"with --waves, let --wait and hosts PATH show the output of the command that refused a change"`
	// the hosts that name this prefix run their commands one at a time, and only while all of them answer (docs/restart-lock.md)
	RestartLock string `yaml:"restart_lock" is:"lock" modes:"pull both" example:"/locks/etcd" group:"waves" quiet:"true" flag:"run commands one host at a time, among the hosts that name this <PREFIX>"`
}

// Debounce delays commands: they start when nothing changed for Min, but at the latest Max after the first change.
type Debounce struct {
	Min Duration `yaml:"min"`
	Max Duration `yaml:"max"`
}

// Set reads the short form, MIN or MIN:MAX, which the flag and the file share.
func (d *Debounce) Set(text string) error {
	quiet, most, both := strings.Cut(text, ":")
	var set Debounce
	err := set.Min.UnmarshalText([]byte(quiet))
	if both && err == nil {
		err = set.Max.UnmarshalText([]byte(most))
	}
	if err == nil && set.Min == 0 {
		return errors.New("want a time such as 1s; for hardly any delay, use 1ms in place of zero")
	}
	outOfOrder := both && set.Max < set.Min
	if err != nil || set.Min < 0 || outOfOrder {
		return errors.New("want a time such as 1s, or the least and the most: 1s:4s")
	}
	*d = set
	return nil
}

// String returns what Set reads, or nothing for the zero value.
func (d Debounce) String() string {
	switch {
	case d == Debounce{}:
		return ""
	case d.Max == 0:
		return d.Min.String()
	}
	return cmp.Or(d.Min, min(Duration(DefaultDebounceMin), d.Max)).String() + ":" + d.Max.String()
}

// maxHold is the longest that a host waits before the next one takes a change.
const maxHold = time.Hour

// CheckWaves returns an error if waves, hold and splay of a mirror or template do not fit together.
func CheckWaves(steps []string, hold, splay time.Duration) error {
	switch {
	case hold < 0 || hold > maxHold:
		return fmt.Errorf("hold %s: want at most %s", Duration(hold), Duration(maxHold))
	case hold > 0 && len(steps) == 0:
		return errors.New("hold has no meaning without waves")
	case splay > 0 && len(steps) > 0:
		return errors.New("want waves or splay, not both: with splay the hosts after this one would wait for its delay")
	}
	return wave.Steps(steps).Check()
}
