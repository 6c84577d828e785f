package unit

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/sys/safepath"
	"syncagent/sync/spec"
)

func settingsDir() string { return filepath.Join(Files, filepath.Base(config.ServicesDir)) }

func (s *Service) yamlFile() string { return filepath.Join(settingsDir(), s.Kind+"-"+s.Name+".yaml") }

// varsFile has the variables of a .env file that were no settings. The unit reads it.
func (s *Service) varsFile() string { return filepath.Join(settingsDir(), s.Kind+"-"+s.Name+".vars") }

// File returns the file with the settings that the service starts with.
func (s *Service) File() string {
	text, err := os.ReadFile(s.envFile())
	if errors.Is(err, fs.ErrNotExist) {
		return s.yamlFile()
	}
	hasArguments := parseVariables(string(text))[arguments[s.Kind][0]] != ""
	if !hasArguments && len(safepath.Existing(s.yamlFile())) > 0 {
		return s.yamlFile()
	}
	return s.envFile()
}

// Of returns the service that has a name and runs an entry.
func Of(name string, e spec.Entry) Service {
	switch e := e.(type) {
	case *spec.Mirror:
		return Service{Kind: Mirror, Name: name, From: e.Prefix, To: e.Target()}
	case *spec.Template:
		return Service{Kind: Render, Name: name, From: e.Source, To: e.Destination}
	}
	return Service{Name: name}
}

// NewEntry returns an entry that has the arguments of the service, and defaults for the rest.
func (s *Service) NewEntry() spec.Entry {
	if s.Kind == Render {
		return &spec.Template{Source: s.From, Destination: s.To}
	}
	m := spec.NewMirror()
	m.Prefix, m.Dir = s.From, s.To
	return &m
}

// Stored is a service as its file has it.
type Stored struct {
	Service
	Settings config.Service // Entry is of the service's kind, even with a Fault
	Fault    error          // why the service cannot start with this file; nil: it can
}

// Read reads the file of the service with this kind and name. A file with invalid settings is no error: its service can be listed,
// replaced and removed.
func (s *Service) Read() (Stored, error) {
	now := Stored{Kind: s.Kind, Name: s.Name}
	file := s.File()
	text, err := os.ReadFile(file)
	if file == s.envFile() {
		now.Settings.Entry = now.NewEntry()
		_, now.Fault = s.setVariables(&now.Settings, parseVariables(string(text)))
	} else {
		now.Settings, now.Fault = config.ParseService(file, text)
	}
	if Of(s.Name, now.Settings.Entry).Kind != s.Kind {
		now.Settings.Entry = now.NewEntry()
		now.Fault = cmp.Or(now.Fault, error(api.Errorf(api.CodeBadConfig, "%s: %s cannot run this kind of entry", file, s.Unit())))
	}
	now.Service = Of(s.Name, now.Settings.Entry)
	now.OfGroup = bytes.HasPrefix(text, []byte(GroupMark))
	return now, err
}

// ReadAll reads the files of all services.
func ReadAll() (all []Stored, err error) {
	for _, s := range named(allFiles()) {
		now, err := s.Read()
		if errors.Is(err, fs.ErrNotExist) { // it has just been removed
			continue
		}
		if err != nil {
			failure := api.Errorf("file", "read file %s: %w", s.File(), ioerr.Reason(err))
			if errors.Is(err, fs.ErrPermission) {
				failure = failure.WithHint("run this as root")
			}
			return nil, failure
		}
		all = append(all, now)
	}
	return all, nil
}

// Paths returns the directories and files that ReadAll reads.
func Paths() []string { return append(allFiles(), Files, settingsDir()) }

func allFiles() []string {
	files, _ := filepath.Glob(settingsDir() + "/*.yaml") // the pattern is valid
	return append(files, envFiles()...)
}

// named returns the kinds and names of the services that have some files, sorted.
func named(files []string) (all []Service) {
	var names []string
	for _, file := range files {
		names = append(names, strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)))
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		kind, name, cut := strings.Cut(name, "-")
		if _, known := arguments[kind]; cut && known {
			all = append(all, Service{Kind: kind, Name: name})
		}
	}
	return all
}

// Has reports whether the service's file has these settings, in whatever form.
func (s *Service) Has(want config.Service) bool {
	now, err := s.Read()
	if err != nil || now.Fault != nil || now.OfGroup != s.OfGroup {
		return false
	}
	differences := spec.Diff(now.Settings.Entry, want.Entry)
	if s.File() == s.envFile() {
		differences = now.withoutUnstated(differences, want.Entry)
	}
	return now.Settings.StateDir == want.StateDir && now.Settings.SignOff == want.SignOff && len(differences) == 0
}

// Check returns an error unless the service would read these settings from its file.
func (s *Service) Check(settings config.Service) error {
	read, err := config.ParseService(s.yamlFile(), settings.Render())
	if err != nil {
		return err
	}
	for _, d := range spec.Diff(read.Entry, settings.Entry) {
		return api.Errorf("usage", "%s cannot be stored: it is not valid UTF-8", d.Key)
	}
	return nil
}

// Write replaces the settings of the service. A crash leaves the old ones or the new ones. It neither stops nor starts the unit, which
// must have passed CheckReadsYAML.
func (s *Service) Write(settings config.Service) error {
	return locked(func() error { return s.writeYAML(settings) })
}

// writeYAML removes the .env file last, which is in force until then.
func (s *Service) writeYAML(settings config.Service) error {
	if err := s.Check(settings); err != nil {
		return err
	}
	if others := s.otherVariables(); len(others) > 0 {
		if err := atomicfile.Write(s.varsFile(), []byte(formatVariables(others)), 0o600); err != nil {
			return err
		}
	}
	if err := atomicfile.Write(s.yamlFile(), append([]byte(s.mark()), settings.Render()...), 0o600); err != nil { // a command may hold a secret
		return err
	}
	return removeFiles(s.envFile())
}

// makeSettingsDir makes a directory that everybody can list, so that other users than root learn that there are services.
func makeSettingsDir() error {
	err := os.Mkdir(settingsDir(), 0o755)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(os.Chmod(settingsDir(), 0o755), atomicfile.SyncDir(Files))
}

func (s *Service) mark() string {
	if s.OfGroup {
		return GroupMark
	}
	return ""
}

// RemoveSettings removes all files with settings of the service.
func (s *Service) RemoveSettings() error {
	return locked(func() error { return removeFiles(s.varsFile(), s.yamlFile(), s.envFile()) })
}

// Unmark makes a service of a group one that was made by hand.
func (s *Service) Unmark() error {
	return locked(func() error {
		text, err := os.ReadFile(s.File())
		if err != nil {
			return err
		}
		return atomicfile.Write(s.File(), bytes.TrimPrefix(text, []byte(GroupMark)), 0o600)
	})
}

// removeFiles durably removes those of the files that exist, in their order.
func removeFiles(files ...string) error {
	for _, file := range safepath.Existing(files...) {
		if err := errors.Join(os.Remove(file), atomicfile.SyncDir(filepath.Dir(file))); err != nil {
			return err
		}
	}
	return nil
}

// locked calls fn while no other process changes the files of services.
func locked(fn func() error) error {
	if err := makeSettingsDir(); err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(settingsDir(), ".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", settingsDir(), err)
	}
	return fn()
}
