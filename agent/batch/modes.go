package batch

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/filemode"
)

// This file applies filemode.Decide to the puts of a command, so that all commands refuse alike, and before their first write.

// ModeFlags are what the user says about sides without naming a mode.
type ModeFlags struct {
	Keep        bool // --mode keep: the modes of the source mean nothing
	MakePrivate bool // --make-private: a public path may become private
}

// ModeChange is one put. The caller fills in the path, the source, and what it has seen of the path. Modes.Decide does the rest.
type ModeChange struct {
	Path   string
	Source filemode.Write
	Before filemode.Before
	filemode.Decision

	oldAgent bool // see refusesMark
}

// Apply makes a put carry the decided mode, if the path would not keep it anyway.
func (c *ModeChange) Apply(put *apiv1.PutRequest) {
	put.Mode, put.DefaultMode = nil, c.Sets && c.Mode == 0
	if c.Sets && c.Mode != 0 {
		put.Mode = new(uint32(c.Mode))
	}
	put.Recognised = c.Sets && c.Recognised && !c.oldAgent
}

// Warning says so if a private path lets fewer users read than its source does. Otherwise it is empty.
func (c *ModeChange) Warning() string {
	if filemode.Private(c.Before.Mode) && c.Source.Mode&^c.Mode&0o044 != 0 {
		return "the stored mode stays, since only --mode opens a value"
	}
	return ""
}

// Modes decides the modes of a command's puts. It collects the refusals and notes, so that a million of them cost one message.
type Modes struct {
	ModeFlags
	AsksAll bool // the agent will not judge these puts in time, as for a rollout

	unknown                           string // the first path
	sheltered, tracked, closed, keyed Named  // the other refusals
	newPrivate, newPublic             Named  // new paths whose sources are private

	warnings map[string]Named // by text
}

func (m *Modes) decide(w filemode.Write, before filemode.Before) filemode.Decision {
	w.MakePrivate = m.MakePrivate
	if m.Keep {
		w = w.Keep(before)
	}
	return filemode.Decide(w, before)
}

// MayRefuse reports whether a source would be refused at a new path or at a public one.
func (m *Modes) MayRefuse(source filemode.Write) bool {
	public := filemode.Before{State: filemode.Present, Keyless: true}
	return m.decide(source, filemode.Before{}).Refusal != filemode.Accepted || m.decide(source, public).Refusal != filemode.Accepted
}

// needsAgent reports whether to ask the agent about a path before the write. A path that shows no value may have a hidden or deleted
// one, whose side counts. A plain put needs no question, because the agent decides its mode when it is written.
func (m *Modes) needsAgent(c *ModeChange) bool {
	switch {
	case c.Source.Origin == filemode.Named:
		return false
	case c.Before.State == filemode.Present:
		return c.Source.Key && c.Before.Public()
	}
	return m.AsksAll || isClosed(c.Source) || m.decide(c.Source, c.Before).Sets
}

// isClosed reports whether anything keeps other users from a source, even if only its top directory does.
func isClosed(source filemode.Write) bool {
	return source.Private() || source.Origin == filemode.Unclear
}

// Decide decides up to MaxPaths changes. Signer is the client that will write them.
func (m *Modes) Decide(ctx context.Context, signer *client.Client, changes ...*ModeChange) error {
	unsure := slices.DeleteFunc(slices.Clone(changes), func(c *ModeChange) bool { return !m.needsAgent(c) })
	if err := askBefores(ctx, signer, unsure); err != nil {
		return err
	}
	for _, c := range changes {
		c.Decision = m.decide(c.Source, c.Before)
		m.addRefusal(c)
	}
	return nil
}

func askBefores(ctx context.Context, signer *client.Client, changes []*ModeChange) error {
	if len(changes) == 0 {
		return nil
	}
	var paths, keyed []string
	for _, c := range changes {
		paths = append(paths, c.Path)
		if c.Source.Key {
			keyed = append(keyed, c.Path)
		}
	}
	modes, err := signer.PathModes(ctx, paths, keyed...)
	if api.CodeOf(err) == api.CodeDenied { // a preview needs no right to write, and the write says what is wrong
		return nil
	}
	for at, mode := range modes[:min(len(modes), len(changes))] {
		c, told := changes[at], api.BeforeOf(mode)
		told.Keyless = told.Keyless || c.Before.Keyless // not every agent says so
		c.Before, c.oldAgent = told, refusesMark(mode)
	}
	return err
}

func (m *Modes) addRefusal(c *ModeChange) {
	refusal := c.Refusal
	if refusal == filemode.WouldClose && c.Source.Key && c.Before.Keyless { // neither --mode keep nor a chmod would help
		refusal = filemode.GainsKey
	}
	switch refusal {
	case filemode.Accepted:
	case filemode.ModeUnknown:
		m.unknown = cmp.Or(m.unknown, c.Path)
	case filemode.SideUnclear:
		if c.Source.Private() {
			m.tracked.Add(c.Path)
		} else {
			m.sheltered.Add(c.Path)
		}
	case filemode.WouldClose:
		m.closed.Add(fmt.Sprintf("%s (%s to %04o)", c.Path, ModeText(uint32(c.Before.Mode)), c.Mode))
	case filemode.GainsKey:
		m.keyed.Add(c.Path)
	}
}

// Refusal returns the error for the changes so far, or nil. Chmod is a command that lets other users read their sources, or empty.
func (m *Modes) Refusal(chmod string) error {
	const makePrivate = "to make them private, add --make-private"
	hints := []string{"if the modes of the source mean nothing, add --mode keep: private paths stay private, and all others are public"}
	if chmod != "" {
		hints = append(hints, "or let other users read their files: `"+chmod+"`")
	}
	hint := strings.Join(append(hints, makePrivate), "\n")
	switch {
	case m.closed.Count > 0:
		return api.Errorf("held", "%s would become private, so applications might no longer be able to read their files: %s",
			api.Counted(m.closed.Count, "public value"), m.closed).WithHint("%s", hint)
	case m.tracked.Count > 0:
		return api.Errorf("held", "git tracks the files of %s (or its index cannot be read), and a umask may have made them private on this disk: %s",
			api.Counted(m.tracked.Count, "new value"), m.tracked).WithHint("%s", hint)
	case m.sheltered.Count > 0:
		return api.Errorf("held", "the top directory is private, but its files are not, so every user of other hosts could read %s: %s",
			api.Counted(m.sheltered.Count, "new value"), m.sheltered).WithHint("%s", hint)
	case m.keyed.Count > 0:
		return api.Errorf("held", "%s would gain a private key, which every user could read: %s", api.Counted(m.keyed.Count, "public value"), m.keyed).
			WithHint("%s\nif a key is no secret, store that one value with `syncagent put PATH @FILE --mode default`", makePrivate)
	case m.unknown != "":
		return api.ModeUnknown(m.unknown)
	}
	return nil
}

// Note notes a change that is written. A new path is worth naming if its source is private, unless a key explains that.
func (m *Modes) Note(c *ModeChange) {
	isNew := c.Before == filemode.Before{}
	unasked := c.Source.Origin != filemode.Named && !c.Source.Key && c.Refusal == filemode.Accepted
	switch {
	case !isNew || !unasked || !isClosed(c.Source):
	case !filemode.Private(c.Mode):
		m.newPublic.Add(c.Path)
	case c.Source.Origin == filemode.Found && !m.MakePrivate:
		m.newPrivate.Add(fmt.Sprintf("%s (%04o)", c.Path, c.Mode))
	}
}

// Warn adds the path of a change to a warning. An empty text is no warning.
func (m *Modes) Warn(text string, c *ModeChange) {
	if text == "" {
		return
	}
	if m.warnings == nil {
		m.warnings = map[string]Named{}
	}
	paths := m.warnings[text]
	switch {
	case c.Before.Mode != c.Mode:
		paths.Add(fmt.Sprintf("%s (%04o to %04o)", c.Path, c.Before.Mode, c.Mode))
	case c.Mode != 0:
		paths.Add(fmt.Sprintf("%s (%04o)", c.Path, c.Mode))
	default:
		paths.Add(c.Path)
	}
	m.warnings[text] = paths
}

// PrintNotes prints the warnings, and names the new paths whose sources are private.
func (m *Modes) PrintNotes(to Reporter) {
	for _, text := range slices.Sorted(maps.Keys(m.warnings)) {
		to.Warn("%s: %s", text, m.warnings[text])
	}
	if len(m.warnings) > 0 {
		to.Hint("`syncagent put PATH @FILE --mode MODE` sets the mode of a path")
	}
	if n := m.newPublic; n.Count > 0 {
		to.Note("--mode keep makes %s public, although the source is private: %s", api.Counted(n.Count, "new value"), n)
	}
	if n := m.newPrivate; n.Count > 0 {
		to.Note("the private source makes %s private, which --mode keep would not: %s", api.Counted(n.Count, "new value"), n)
	}
}

// HasKey reports whether the result of ReadValue has a private key. It searches a large value only if it can read it again; the agent
// searches the others.
func HasKey(small []byte, large io.Reader) (bool, error) {
	file, seeks := large.(io.Seeker)
	if !seeks {
		return filemode.HasKey(small), nil
	}
	found, err := filemode.ReadsKey(large)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	return found, err
}
