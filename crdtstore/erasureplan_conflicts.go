package crdtstore

import (
	"path"
	"strings"

	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/text/lazyregexp"
)

// maxConflictCopies is how many conflict copies a plan names.
const maxConflictCopies = 100

// conflictEnd matches the time with which the name of a conflict copy ends, before its extension.
var conflictEnd = lazyregexp.New(`-\d{8}T\d{6}\.\d{3}$`)

// addConflictCopies names the values that mirrors with conflict_copy may have made of a path: a/b.conflict-HOST-TIME.conf of a/b.conf.
func (p *erasurePlanner) addConflictCopies(original string) error {
	plan := p.plans[p.n.s.network.PathKey(original)]
	ext := path.Ext(original)
	if ext == path.Base(original) { // a dot file
		ext = ""
	}
	start := schema.ShownKey(strings.TrimSuffix(original, ext) + ".conflict-")
	err := p.n.view.Scan(start, nil, false, func(k, value []byte) (bool, error) {
		name := string(k[1:])
		stem, sameExt := strings.CutSuffix(name, ext)
		if !sameExt || !conflictEnd().MatchString(stem) || path.Dir(name) != path.Dir(original) {
			return true, nil
		}
		shown, err := schema.DecodeShown(value)
		floor, _ := p.n.erasures.Floor(p.n.s.network.PathKey(name))
		if shown.Visible || shown.Version != floor { // the history still has a copy that is only deleted
			plan.ConflictCopies = append(plan.ConflictCopies, name)
		}
		return len(plan.ConflictCopies) < maxConflictCopies, err
	})
	p.plans[plan.Key] = plan
	return err
}
