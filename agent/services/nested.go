//go:build linux && !client

package services

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/inforce"
	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A template or a single file may lie in the directory of a mirror, and another directory may not. But a definition with dir does not say
// whether it has a value or a prefix. So the file is judged by its names, `services apply` asks the store, and a trial looks at what it has made.

// collide reports whether two services cannot run on one host. IsFile is asked about a mirror that lies in the other one.
func collide(a, b *Definition, isFile func(*Definition) bool) bool {
	return a.sameUnit(b) || a.To == b.To || a.liesIn(b) && !isFile(a) || b.liesIn(a) && !isFile(b)
}

func (d *Definition) sameUnit(other *Definition) bool {
	return d.Name == other.Name && d.Kind == other.Kind
}

func (d *Definition) liesIn(outer *Definition) bool {
	return d.Kind == unit.Mirror && outer.Kind == unit.Mirror && d.To != outer.To && record.Covers(outer.To, d.To)
}

// mayBeFile reports whether a mirror shares its directory if its prefix is a value.
func (d *Definition) mayBeFile() bool {
	return d.AsMirror().CanShare() && d.namesFile()
}

// namesFile reports whether the destination of a mirror is a file if its prefix is a value.
func (d *Definition) namesFile() bool {
	return d.Kind == unit.Mirror && len(d.AsMirror().Include) == 0 && path.Base(d.From) == filepath.Base(d.To)
}

// isFileHere reports whether a mirror shares its directory on this host, or will when the group makes it.
func (d *Definition) isFileHere(ctx context.Context, env *Env) bool {
	if !d.mayBeFile() {
		return false
	}
	if d.AsMirror().File != "" {
		return true
	}
	if claim := mirror.ClaimAt(d.To); claim != mirror.Unclaimed || !d.OfGroup {
		return claim == mirror.ClaimsFile
	}
	if info, err := os.Stat(d.To); err == nil {
		return !info.IsDir()
	}
	return d.hasHadValue(ctx, env)
}

func (d *Definition) hasHadValue(ctx context.Context, env *Env) bool {
	_, err := ask(ctx, env, env.Agent.KV.History, &apiv1.HistoryRequest{Path: d.From, Limit: 1})
	return err == nil
}

// hasShared reports whether a mirror has kept this file in a directory that it shared.
func (d *Definition) hasShared(file string) bool {
	return mirror.Single{StateDir: string(stateOf(d.To)), Path: d.From, File: file}.Shares()
}

// targetOf returns the file of a mirror whose destination is only the directory for it, and else the destination.
func targetOf(prefix, destination string) string {
	file := filepath.Join(destination, path.Base(prefix))
	if mirror.ClaimAt(file) == mirror.ClaimsFile && mirror.ClaimAt(destination) == mirror.Unclaimed {
		return file
	}
	return destination
}

// checkNested returns an error if a mirror lies in another one, and is no single file.
func checkNested(all []Definition, isFile func(*Definition) bool) error {
	for i := range all {
		d := &all[i]
		if outer := findBy(all, d.liesIn); outer != nil && !isFile(d) {
			err := fmt.Errorf("%s of %s and %s of %s have the same name or files: only a single file may lie in a mirrored directory, "+
				"and %s is not one value on this host; for a single file, write file in place of dir", outer, outer.group, d, d.group, d.From)
			return culpritError{error: err, culprit: d}
		}
	}
	return nil
}

// CheckNested returns an error if a mirror lies in another one, unless this host sees that its prefix is one value.
func (f *File) CheckNested(ctx context.Context, env *Env, name string, policy *inforce.Policy) error {
	asked := map[string]bool{}
	isFile := func(d *Definition) bool {
		if d.AsMirror().File != "" {
			return true
		}
		if _, known := asked[d.From]; !known {
			r, err := ask(ctx, env, env.Agent.KV.Count, &apiv1.CountRequest{Prefix: d.From})
			asked[d.From] = err == nil && r.GetCount() <= 1 && d.hasHadValue(ctx, env)
		}
		return asked[d.From]
	}
	for _, h := range f.onePerRole(HostsOf(policy)) {
		all, _ := f.For(h.Alias, h.Groups) // CheckAgainst reports that
		if err := checkNested(all, isFile); err != nil {
			return config.Faults{{Message: fmt.Sprintf("on %s: %v", h.Alias, err)}}.ServicesErr(name)
		}
	}
	return nil
}
