package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

// The fields of MirrorConfig, TemplateConfig and TriggerConfig are the table of their settings. Beside the tags that Config describes,
// these say what must hold for a setting, whether it stands in the file, in flags or in the services file:
//
//	required    it must be set; on the command line it is an argument
//	is          what else its value is, see check.value: command, pattern, key, user, group, timeout, splay, waves or lock
//	modes       the modes of a mirror in which it has a meaning
//	needs       settings of which one must be set, too
//	conflicts   a setting that must not be set
//	why         the end of the message for modes, needs or conflicts
//	unset       a word that means the same as leaving the setting out
//	tolerated   the origins that get a warning instead of an error from modes, needs and conflicts, because a release has accepted that
//	no_service  why the services file cannot have it

// origin is where settings come from.
type origin int

const (
	fromFile origin = iota
	fromFlags
	fromServices
)

// origins are their names in the tag tolerated.
var origins = []string{fromFile: "file", fromFlags: "flags", fromServices: "services"}

// entry is a mirror, template or trigger: its settings by their keys.
type entry map[string]setting

func entryOf(of reflect.Value) entry {
	e := entry{}
	for _, s := range fields(of, "") {
		e[s.key] = s
	}
	return e
}

// has reports whether the entry sets a key.
func (e entry) has(key string) bool {
	s, known := e[key]
	if !known || s.value.IsZero() {
		return false
	}
	if s.value.Kind() == reflect.Slice {
		return s.value.Len() > 0
	}
	return s.value.String() != s.tag.Get("unset")
}

// meaningless says why a setting that the entry has does not fit its other settings, or nothing.
func (e entry) meaningless(s setting) string {
	if !e.has(s.key) {
		return ""
	}
	modes, needs := strings.Fields(s.tag.Get("modes")), strings.Fields(s.tag.Get("needs"))
	conflicts, why := s.tag.Get("conflicts"), s.tag.Get("why")
	if len(modes) > 0 && e.has("mode") {
		if mode := e["mode"].value.String(); !slices.Contains(modes, mode) {
			return strings.TrimSuffix("has no meaning in mode "+mode+", "+why, ", ")
		}
	}
	if len(needs) > 0 && !slices.ContainsFunc(needs, e.has) {
		return strings.TrimSpace("there is no " + strings.Join(needs, " or ") + " " + why)
	}
	if e.has(conflicts) {
		return strings.TrimSuffix("has no meaning with "+conflicts+", "+why, ", ")
	}
	return ""
}

func (s setting) toleratedFrom(o origin) bool {
	return slices.Contains(strings.Fields(s.tag.Get("tolerated")), origins[o])
}

// rules checks a mirror, template or trigger by itself. The keys of its faults begin with name, if that is not empty.
func (k *check) rules(of reflect.Value, name string) {
	e := entryOf(of)
	for _, s := range fields(of, "") {
		key := strings.TrimPrefix(name+"."+s.key, ".")
		why := e.meaningless(s)
		switch {
		case s.tag.Get("required") != "" && !e.has(s.key) && k.from != fromFlags:
			k.add(key, "%s", missingText(s))
		case why != "" && s.toleratedFrom(k.from):
			k.warn(key, "%s", why)
		case why != "":
			k.add(key, "%s", why)
		}
		k.value(e, s, key)
		if k.from == fromServices && e.has(s.key) {
			k.forServices(s, key)
		}
	}
}

const wantCommand = "want a list such as [systemctl, reload, nginx]"

func missingText(s setting) string {
	if s.tag.Get("is") == "command" {
		return "missing; " + wantCommand
	}
	return "missing"
}

// value checks a setting by its type and its tag is. Users and groups are looked up only for the file: that may block, and the
// services file is for other hosts.
func (k *check) value(e entry, s setting, key string) {
	is := s.tag.Get("is")
	switch value := s.value.Interface().(type) {
	case FileMode:
		k.missing(key, value.fault())
	case DebounceConfig:
		outOfOrder := value.Max > 0 && value.Min > value.Max
		if value.Min < 0 || value.Max < 0 || outOfOrder {
			k.add(key, "want min at most max, both from 0s on")
		}
	case Duration:
		k.duration(is, key, value)
	case []string:
		k.list(e, is, key, value)
	case string:
		if is == "user" && k.from == fromFile {
			k.user(key, value)
		}
		if is == "group" && k.from == fromFile {
			k.group(key, value)
		}
		if is == "lock" && value != "" {
			k.lock(e, key, value)
		}
	}
}

func (k *check) duration(is, key string, d Duration) {
	switch {
	case is == "splay":
		k.atMost(key, d, trigger.MaxSplay)
	case is != "timeout":
	case d != 0:
		k.atMost(key, d, trigger.MaxTimeout)
	case k.from == fromFlags:
		k.add(key, "want a duration up to %s, not 0s", Duration(trigger.MaxTimeout))
	case k.written[key] != nil:
		k.warn(key, "0s has no meaning, so the default of %s applies", Duration(trigger.DefaultTimeout))
	}
}

func (k *check) list(e entry, is, key string, list []string) {
	switch is {
	case "command":
		if len(list) > 0 && list[0] == "" {
			k.add(key, "the program is empty; %s", wantCommand)
		}
		if strings.ContainsRune(strings.Join(list, ""), 0) {
			k.add(key, "a NUL byte cannot be in an argument")
		}
	case "pattern":
		for i, pattern := range list {
			key, err := fmt.Sprintf("%s[%d]", key, i), mirror.CheckPattern(pattern)
			if errors.Is(err, mirror.ErrForeign) { // earlier releases took it, so the agent starts, and the mirror stays off
				k.missing(key, err)
			} else if err != nil {
				k.add(key, "%v", err)
			}
		}
	case "key":
		for i, name := range list {
			if err := CheckKey(name); err != nil {
				k.add(fmt.Sprintf("%s[%d]", key, i), "%v", err)
			}
		}
	case "waves":
		hold, splay := time.Duration(e["hold"].value.Int()), time.Duration(e["splay"].value.Int())
		if e.has("probe") && len(list) == 0 { // the hold is only the probe's
			k.atMost(strings.TrimSuffix(key, "waves")+"hold", Duration(hold), maxHold)
			hold = 0
		}
		if err := CheckWaves(list, hold, splay); err != nil {
			k.add(key, "%v", err)
		}
	}
}

// forServices checks a setting of the services file, which has no directory at which a relative path could start.
func (k *check) forServices(s setting, key string) {
	if why := s.tag.Get("no_service"); why != "" {
		k.add(key, "%s", why)
	}
	if s.tag.Get("path") == "true" && !filepath.IsAbs(s.value.String()) {
		k.add(key, "want a path that begins with /")
	}
}

// CheckFlags checks the settings of a mirror or template that flags have made. The keys are those of the settings, see FlagName.
// Warnings name settings that have no effect. It looks neither at the disk nor for users.
func CheckFlags[T MirrorConfig | TemplateConfig](settings *T) (faults, warnings Faults) {
	of := reflect.ValueOf(settings).Elem()
	k := check{from: fromFlags}
	k.words(slices.DeleteFunc(fields(of, ""), func(s setting) bool { return s.value.IsZero() }))
	k.rules(of, "")
	return k.faults, k.warnings
}

// Warnings returns the settings of a configuration that are accepted, but have no effect. Check reports a file that cannot be read.
func Warnings(file string) Faults {
	text, err := readFile(file)
	if err != nil {
		return nil
	}
	return read(file, text, os.LookupEnv, nil).warnings
}
