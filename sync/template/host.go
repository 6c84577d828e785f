package template

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/sys/writing"
	"syncagent/sync/mirror"
)

// This file has everything by which a template reads its host. Only a template that root or the user of the process wrote may do
// that: anyone else could make it hand over the secrets of the host.

var errForeign = errors.New("only for templates that are files of this host: this one comes from the store")

// hostFile is a file of this host that holds a template, or that a template reads.
type hostFile struct {
	text string
	// foreign says why a template with this text must not read the host. It is nil if only trusted users can change the file.
	foreign error
	// writing says that a program has the file open for writing, so the text may be a part.
	writing bool
}

// maxWriting is how long a rendering waits for a program that writes one of its files. A template that is still open then is an error.
// A file that the template only reads may be a log, and is used as it is.
const maxWriting = 20 * time.Second

// awaitsWriter reports whether a program was writing one of the used files.
func (r *rendering) awaitsWriter() bool {
	present := cmp.Or(r.failed, r)
	return present.Used.unfinished != "" || present.Used.unsettled
}

// readFile reads a regular file of at most so many bytes.
func readFile(name string, most int64) (hostFile, error) {
	f, err := safepath.Open(name)
	if errors.Is(err, safepath.ErrNotRegular) {
		return hostFile{}, fmt.Errorf("%s is no regular file", name)
	}
	if err != nil {
		return hostFile{}, fmt.Errorf("read %s: %s", name, ioerr.Reason(err).Error())
	}
	defer f.Close() //nolint:errcheck // read only
	before := stampOf(f.Real)
	text, err := io.ReadAll(io.LimitReader(f, most+1))
	if err != nil {
		return hostFile{}, fmt.Errorf("read %s: %s", name, ioerr.Reason(err).Error())
	}
	if int64(len(text)) > most {
		return hostFile{}, fmt.Errorf("%s has more than %d bytes", name, most)
	}
	open := writing.Open(f.File, f.Real) || stampOf(f.Real) != before
	return hostFile{text: string(text), foreign: whyForeign(f), writing: open}, nil
}

func whyForeign(f safepath.File) error {
	if marker := mirror.WriterOf(f.Real); marker != "" {
		return fmt.Errorf("other hosts can change the template %s through a mirror (see %s), so it may not read this host: "+
			"store what it needs as values, or keep the template outside of mirrors", f.Real, marker)
	}
	if f.Exposed != "" {
		return fmt.Errorf("another user can change the template %s (%s), so it may not read this host: "+
			"put it where only root or the user who renders it can write", f.Real, f.Exposed)
	}
	return nil
}

// getenv returns an environment variable; false if it is not set.
func (r *run) getenv(name string) (string, bool, error) {
	if r.foreign != nil {
		return "", false, r.foreign
	}
	value, set := os.LookupEnv(name)
	if set {
		r.used.variables[name] = struct{}{}
	}
	return value, set, nil
}

// file returns the content of a file of this host.
func (r *run) file(name string) (string, error) {
	f, err := r.useFile(name)
	name = strings.TrimSpace(name)
	if filemode.Private(r.used.files[name].mode) {
		r.used.privateFile = name
	}
	if name != "" && !slices.Contains(r.used.copied, name) {
		r.used.copied = append(r.used.copied, name)
	}
	return f.text, err
}

// useFile reads a file, and records that the result depends on it.
func (r *run) useFile(name string) (hostFile, error) {
	name = strings.TrimSpace(name)
	if r.foreign != nil || name == "" {
		return hostFile{}, r.foreign
	}
	stamp := stampOf(name) // before it is read: a change in between is seen later
	r.used.files[name] = stamp
	f, err := readFile(name, MaxText)
	if err != nil {
		return f, err
	}
	r.mode &= stamp.mode
	if f.writing && time.Since(stamp.modified) < maxWriting {
		r.used.unsettled = true
	}
	return f, r.reads(len(f.text))
}

func (r *run) fileExists(name string) (bool, error) {
	if r.foreign != nil {
		return false, r.foreign
	}
	r.used.files[name] = stampOf(name)
	_, err := os.Stat(name)
	return err == nil, nil
}

// self returns the name of this host in the policy. Its names are no secret, so every template may have this one and os.Hostname.
func (r *run) self() (_ string, err error) {
	if r.t.Self == nil {
		return "", errors.New("the name of this host is not known here")
	}
	if r.used.self == "" {
		r.used.self, err = r.t.Self(r.ctx)
	}
	return r.used.self, err
}

// useTemplate is useFile for a template that is included.
func (r *run) useTemplate(name string) (hostFile, error) {
	if kept, pinned := pinnedFile(r.from, name); pinned && r.foreign == nil {
		r.mode &= kept.Mode
		return kept.hostFile(), r.reads(len(kept.Text))
	}
	f, err := r.useFile(name)
	if err != nil {
		return f, err
	}
	if f.writing {
		r.used.unfinished = name
	}
	r.used.sources[name] = templateFileOf(f, r.used.files[name].mode)
	return f, nil
}

// include renders another template of the same directory, or below it.
func (r *run) include(name string, data ...any) (string, error) {
	if !filepath.IsLocal(name) {
		return "", errors.New("want a file below the directory of the template")
	}
	name = filepath.Join(filepath.Dir(r.t.Name), name)
	if r.parsed.Lookup(name) == nil {
		f, err := r.useTemplate(name)
		if err != nil {
			return "", err
		}
		r.foreign = f.foreign // for the rest of the rendering: the file can define templates that run later
		if err := r.parseText(r.parsed.New(name), f.text); err != nil {
			return "", err
		}
		r.count(r.parsed)
		r.used.addTemplate(f.text)
	}
	return r.executeTemplate(name, data...)
}

// Behind returns the file that a link leads to, also if it is not there yet, and the file itself if it is no link: what is rendered
// goes there, and the link stays. It refuses links of other users than root and the own one, who could choose any file by them.
func Behind(file string) (string, error) {
	at := filepath.Clean(file)
	for range safepath.MaxLinks {
		to, err := safepath.Readlink(at)
		if _, refused := errors.AsType[*safepath.LinkError](err); refused {
			return "", err
		}
		if err != nil {
			return at, nil //nolint:nilerr // it is no link, or it will be made
		}
		if !filepath.IsAbs(to) {
			to = filepath.Join(filepath.Dir(at), to)
		}
		at = filepath.Clean(to)
	}
	return "", fmt.Errorf("%s is a link that leads back to itself", file)
}

// stamp changes when a file does.
type stamp struct {
	size     int64
	modified time.Time
	mode     uint16
	gates    gates
	fault    string
}

func stampOf(file string) stamp {
	info, err := os.Stat(file)
	if err != nil {
		return stamp{fault: ioerr.Reason(err).Error()}
	}
	return stamp{size: info.Size(), modified: info.ModTime(), mode: uint16(info.Mode().Perm()), gates: gatesOf(file)}
}

// filesChanged reports whether one of the used files of this host is not what it was.
func (u *Used) filesChanged() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(u.files)), func(file string) bool { return stampOf(file) != u.files[file] })
}
