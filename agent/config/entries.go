package config

import (
	"os"
	"path/filepath"

	"syncagent/sync/spec"
)

// The entries of a configuration, and the types of their settings.
//
//nolint:revive // package spec describes each
type (
	MirrorConfig       = spec.Mirror
	TemplateConfig     = spec.Template
	RegistrationConfig = spec.Registration
	TriggerConfig      = spec.Trigger
	ChangeConfig       = spec.ChangeConfig
	DebounceConfig     = spec.Debounce
	Duration           = spec.Duration
	FileMode           = spec.FileMode
	Share              = spec.Share
	Choice             = spec.Choice
	Retries            = spec.Retries
)

// The values of a Choice.
const (
	Unset = spec.Unset
	True  = spec.True
	False = spec.False
)

// origin is where settings come from.
type origin int

const (
	fromFile origin = iota
	fromServices
)

// entry checks a mirror, template or trigger by itself. The keys of its faults begin with name.
func (k *check) entry(e spec.Entry, name string) {
	written := func(key string) bool { return k.written[name+"."+key] != nil }
	faults := spec.Check(e, spec.Context{Triggers: k.triggers, Written: written})
	if k.from == fromFile { // the services file is for other hosts
		faults = append(faults, spec.Lacks(e)...)
	}
	for _, f := range faults {
		own := Fault{Key: name + "." + f.Key, Message: f.Message, Missing: f.Level == spec.Closes}
		if f.Level == spec.Refuses {
			k.errors++
		}
		if f.Level == spec.Warns {
			k.warnings = append(k.warnings, own)
		} else {
			k.faults = append(k.faults, own)
		}
	}
	if k.from == fromServices {
		k.forServices(e, name)
	}
}

// forServices checks an entry of a service, which has no directory at which a relative path could start.
func (k *check) forServices(e spec.Entry, name string) {
	for _, s := range spec.Settings(e) {
		if s.Tag.Get("path") == "true" && s.Text() != "" && !filepath.IsAbs(s.Text()) {
			k.add(name+"."+s.Key, "want a path that begins with /")
		}
	}
}

// Warnings returns the settings of a configuration that are accepted, but have no effect. Check reports a file that cannot be read.
func Warnings(file string) Faults {
	text, err := readFile(file)
	if err != nil {
		return nil
	}
	return read(file, text, os.LookupEnv, nil).warnings
}
