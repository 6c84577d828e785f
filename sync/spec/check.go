package spec

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

// Fault is one thing that is wrong with an entry.
type Fault struct {
	Key     string // such as on_change, or include[1]
	Message string
	Level   Level
}

// Level says what follows from a Fault.
type Level int

// The levels.
const (
	Refuses Level = iota // the entry is refused
	Closes               // the entry does not run, but an agent starts: the host lacks something, or a release has accepted it
	Warns                // the setting has no effect
)

// Context is what Check needs to know besides the entry. The zero value is valid.
type Context struct {
	Triggers []Trigger             // of the configuration, which give a mirror commands besides its own
	Written  func(key string) bool // reports whether the user has written a setting, even with a zero value; nil: none
}

// Check returns all that is wrong with an entry by itself. The result is the same on every host.
func Check(e Entry, c Context) []Fault {
	k := checker{Context: c, settings: map[string]Setting{}}
	all := Settings(e)
	for _, s := range all {
		k.settings[s.Key] = s
		k.note(Refuses, s.Key, checkSize(s))
	}
	if len(k.faults) > 0 { // other checks would take long, and quote the setting
		return k.faults
	}
	if own, has := e.(interface{ check(*checker) }); has {
		own.check(&k)
	}
	for _, s := range all {
		k.fit(s)
		k.value(s)
	}
	return k.faults
}

// Lacks returns the users and groups of an entry that this host does not have.
func Lacks(e Entry) []Fault {
	var k checker
	for _, s := range Settings(e) {
		var err error
		switch is := s.Tag.Get("is"); {
		case s.value.IsZero():
		case is == "user":
			_, err = usertext.User(s.value.String())
		case is == "group":
			_, err = usertext.Group(s.value.String())
		}
		k.note(Closes, s.Key, err)
	}
	return k.faults
}

// Closed says why an entry cannot run on this host at present; empty: it can.
func Closed(e Entry) string {
	for _, f := range slices.Concat(Check(e, Context{}), Lacks(e)) {
		if f.Level == Closes {
			return f.Key + ": " + f.Message
		}
	}
	return ""
}

// checker collects the faults of one entry.
type checker struct {
	Context
	settings map[string]Setting
	faults   []Fault
}

// note adds an error, unless it is nil.
func (k *checker) note(level Level, key string, err error) {
	if err != nil {
		k.faults = append(k.faults, Fault{key, err.Error(), level})
	}
}

func (k *checker) refuse(key, format string, args ...any) {
	k.note(Refuses, key, fmt.Errorf(format, args...))
}

// has reports whether the entry sets a key.
func (k *checker) has(key string) bool {
	s, known := k.settings[key]
	if !known || s.value.IsZero() {
		return false
	}
	if s.value.Kind() == reflect.Slice {
		return s.value.Len() > 0
	}
	return s.value.String() != s.Tag.Get("unset")
}

const wantCommand = "want a list such as [systemctl, reload, nginx]"

// fit checks a setting against the others.
func (k *checker) fit(s Setting) {
	missing := s.Tag.Get("required") != "" && !k.has(s.Key)
	switch why := k.meaningless(s); {
	case missing && s.IsCommand():
		k.refuse(s.Key, "missing; %s", wantCommand)
	case missing:
		k.refuse(s.Key, "missing")
	case why != "" && s.Tag.Get("tolerated") != "":
		k.note(Warns, s.Key, errors.New(why))
	case why != "":
		k.refuse(s.Key, "%s", why)
	}
}

// meaningless says why a setting that the entry has does not fit its other settings, or nothing.
func (k *checker) meaningless(s Setting) string {
	if !k.has(s.Key) {
		return ""
	}
	modes, needs := strings.Fields(s.Tag.Get("modes")), strings.Fields(s.Tag.Get("needs"))
	conflicts, why := s.Tag.Get("conflicts"), s.Tag.Get("why")
	if len(modes) > 0 && k.has("mode") {
		if mode := k.settings["mode"].value.String(); !slices.Contains(modes, mode) {
			return strings.TrimSuffix("has no meaning in mode "+mode+", "+why, ", ")
		}
	}
	if len(needs) > 0 && !slices.ContainsFunc(needs, k.has) {
		return strings.TrimSpace("there is no " + strings.Join(needs, " or ") + " " + why)
	}
	if k.has(conflicts) {
		return strings.TrimSuffix("has no meaning with "+conflicts+", "+why, ", ")
	}
	return ""
}

// value checks a setting by its type and its tags is and oneof.
func (k *checker) value(s Setting) {
	is := s.Tag.Get("is")
	switch value := s.value.Interface().(type) {
	case FileMode:
		k.note(Closes, s.Key, value.Fault())
	case Debounce:
		outOfOrder := value.Max > 0 && value.Min > value.Max
		if value.Min < 0 || value.Max < 0 || outOfOrder {
			k.refuse(s.Key, "want min at most max, both from 0s on")
		}
	case Duration:
		k.duration(is, s.Key, value)
	case []string:
		k.list(is, s.Key, value)
	case string:
		k.note(Refuses, s.Key, CheckWord(s.Tag, value))
		if is == "lock" && value != "" {
			k.lock(s.Key, value)
		}
	}
}

// CheckWord returns an error unless a setting has one of the words of its tag oneof. Without a default, an empty one is not set.
func CheckWord(tag reflect.StructTag, value string) error {
	_, hasDefault := tag.Lookup("default")
	allowed := strings.Fields(tag.Get("oneof"))
	if len(allowed) > 0 && (value != "" || hasDefault) && !slices.Contains(allowed, value) {
		return fmt.Errorf("want %s, not %q", strings.Join(allowed, " or "), value)
	}
	return nil
}

func (k *checker) duration(is, key string, d Duration) {
	switch {
	case is == "splay":
		k.atMost(key, d, MaxSplay)
	case is != "timeout":
	case d != 0:
		k.atMost(key, d, MaxTimeout)
	case k.Written != nil && k.Written(key):
		k.note(Warns, key, fmt.Errorf("0s has no meaning, so the default of %s applies", Duration(DefaultTimeout)))
	}
}

func (k *checker) atMost(key string, d Duration, most time.Duration) {
	if d < 0 || time.Duration(d) > most {
		k.refuse(key, "want at most %s, not %s", Duration(most), d)
	}
}

func (k *checker) list(is, key string, list []string) {
	switch is {
	case "command":
		if len(list) > 0 && list[0] == "" {
			k.refuse(key, "the program is empty; %s", wantCommand)
		}
		if strings.ContainsRune(strings.Join(list, ""), 0) {
			k.refuse(key, "a NUL byte cannot be in an argument")
		}
	case "pattern":
		for i, pattern := range list {
			level, err := Refuses, filter.CheckPattern(pattern)
			if errors.Is(err, filter.ErrForeign) {
				level = Closes
			}
			k.note(level, fmt.Sprintf("%s[%d]", key, i), err)
		}
	case "key":
		for i, name := range list {
			k.note(Refuses, fmt.Sprintf("%s[%d]", key, i), CheckKey(name))
		}
	case "waves":
		hold, splay := time.Duration(k.settings["hold"].value.Int()), time.Duration(k.settings["splay"].value.Int())
		if k.has("probe") && len(list) == 0 { // the hold is only the probe's
			k.atMost("hold", Duration(hold), maxHold)
			hold = 0
		}
		k.note(Refuses, key, CheckWaves(list, hold, splay))
	}
}

// CheckPrefix returns an error unless a setting can name this prefix of the store.
func CheckPrefix(prefix string) error {
	clean, err := record.CleanPrefix(prefix)
	if err == nil && record.Reserved(clean) {
		return errors.New("/.sys is reserved")
	}
	return err
}
