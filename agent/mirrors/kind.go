package mirrors

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
)

// Kind says whether a mirror keeps a directory or a single file. The setting file declares that. For dir, KindOf decides it at the
// mirror's first start, and its journal then has the answer. The zero value is a directory.
type Kind struct {
	File string // of the single value; empty: the mirror keeps a directory
	// Whole says that the file takes its directory for itself; see mirror.Single.
	Whole bool
	// Open says that the prefix has had no value to decide by. The mirror starts as one of a directory; see mirror.Options.OnValue.
	Open bool
}

// KindOf returns the kind of a mirror whose paths are absolute. In this order, it goes by the setting, by an earlier run whose directory
// or file is still there, by the values, by an earlier run, and by what is at dir. With anew, a directory that has no files does not
// count as an earlier run. If the source fails and no earlier run says more, it returns that error together with its best answer.
func KindOf(ctx context.Context, mc *spec.Mirror, stateDir string, src mirror.Source, anew bool) (Kind, error) {
	prefix, target := path.Clean(mc.Prefix), filepath.Clean(mc.Target())
	own := mirror.Single{StateDir: stateDir, Path: prefix, File: target}
	within := mirror.Single{StateDir: stateDir, Path: prefix, File: filepath.Join(target, path.Base(prefix))} // as with cp
	named := filepath.Base(target) == path.Base(prefix)
	switch {
	case mc.File != "":
		return kindOfFile(mc, own), nil
	case len(mc.Include) > 0, prefix == "/":
		return Kind{}, nil
	}
	var earlier Kind
	ran := true
	switch {
	case own.IsDirectory():
		ran = !anew || mirror.HasFiles(stateDir, target, prefix)
	case named && (own.Shares() || own.HasDirectory()):
		earlier = kindOfFile(mc, own)
	case within.Shares() || within.HasDirectory():
		earlier = kindOfFile(mc, within)
	default:
		ran = false
	}
	if _, missing := os.Lstat(cmp.Or(earlier.File, target)); ran && missing == nil {
		return earlier, nil
	}
	itself, below, err := valuesAt(ctx, src, prefix)
	info, missing := os.Stat(target)
	switch {
	case below:
		return Kind{}, nil
	case ran && (!itself || earlier.File != ""):
		return earlier, nil
	case itself && missing == nil && info.IsDir() && !(named && own.IsDirectory() && isBare(target)):
		return kindOfFile(mc, within), nil
	case itself && !named:
		return Kind{}, api.Errorf("usage", "%s is one value, and its file has the name %s", prefix, path.Base(prefix))
	case itself, named && missing == nil && info.Mode().IsRegular():
		return kindOfFile(mc, own), err
	}
	return Kind{Open: true}, err
}

func kindOfFile(mc *spec.Mirror, s mirror.Single) Kind {
	return Kind{File: s.File, Whole: !mc.CanShare() || s.HasDirectory()}
}

// isBare reports whether a directory has nothing but the bookkeeping of a mirror.
func isBare(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), ".syncagent") })
}

var errHasValues = errors.New("the prefix has values below it")

// valuesAt reports whether a path has a value, and whether it has values below it.
func valuesAt(ctx context.Context, src mirror.Source, prefix string) (itself, below bool, err error) {
	_, err = src.List(ctx, prefix, func(f mirror.File) error {
		if f.Path == prefix {
			itself = true
			return nil
		}
		below = true
		return errHasValues
	})
	return itself && err == nil, below, err
}

// Shares reports whether the mirror keeps one file in a directory that others may use.
func (k Kind) Shares() bool { return k.File != "" && !k.Whole }

// ofFile returns the settings with which a single file is mirrored: those of the prefix above its value, with only that name.
func (k Kind) ofFile(mc spec.Mirror, s Setup) (*spec.Mirror, Setup) {
	name := filepath.Base(k.File)
	mc.Name = mc.Title()
	mc.Prefix, mc.Dir, mc.File = path.Dir(path.Clean(mc.Prefix)), filepath.Dir(k.File), ""
	mc.Include = []string{"/" + mirror.Escape(name)}
	s.Pattern = path.Dir(s.Pattern)
	if k.Shares() {
		s.file = name
	}
	return &mc, s
}

// MakeRoom prepares the place of a single file before its mirror runs. It does nothing for other mirrors.
func (one *Mirror) MakeRoom() error {
	if one.value == nil {
		return nil
	}
	return one.value.MakeRoom(!one.single)
}
