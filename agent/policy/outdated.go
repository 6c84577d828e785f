package policy

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/edition"
	"syncagent/internal/text/printable"
)

// refuseOutdated fails if a written file would undo changes that it has not seen. Next is its completed text.
func (p *change) refuseOutdated(name string, next *acl.File) error {
	undone := p.undoneBy(next)
	if len(undone) == 0 {
		return nil
	}
	hint := "repeat your edit in a fresh copy from `syncagent acl show`; --overwrite undoes these changes"
	if len(unretired(p.now.File, next)) > 0 {
		hint += "\na retired key returns only if you also add --drop"
	}
	what := fmt.Sprintf("%s is outdated: in force is another text with serial %d, and the file would undo these changes", name, p.now.Serial)
	return refusal(ErrOutdated, api.CodePrecondition, printable.Listed(what, undone), hint)
}

// wasApplied reports whether the edit of an outdated file is in force, and the file lacks only keep lines. Its first run has added those.
func (p *change) wasApplied(next *acl.File) bool {
	isNoKeep := func(change string) bool { return !strings.HasPrefix(change, "+ keep ") }
	edited := p.written.seen != nil && len(acl.Changes(p.written.seen.File, next)) > 0
	return edited && !slices.ContainsFunc(acl.Changes(next, p.now.File), isNoKeep)
}

// undoneBy returns the changes that a written file has not seen, and that its completed text would undo. If the agent no longer has the
// text that the file has seen last, these are all differences.
func (p *change) undoneBy(next *acl.File) []string {
	if p.now == nil {
		return nil
	}
	var seen *acl.File
	if p.written.seen != nil {
		seen = p.written.seen.File
	}
	undone := acl.Undone(seen, p.now.File, next)
	if p.origin.Serial == 0 { // see carryKeeps
		undone = slices.DeleteFunc(undone, func(change string) bool { return strings.HasPrefix(change, "+ keep ") })
	}
	return undone
}

// lastSeen returns the last signed text that a written one has seen, or nil if the agent does not have it. File is the parsed text.
func (p *change) lastSeen(ctx context.Context, written []byte, file *acl.File) (*acl.Signed, error) {
	if p.now == nil || madeFrom(written, p.now.Signed) {
		return p.InForce(), nil
	}
	log, err := p.agent.Log(ctx)
	number, copied := edition.Of(written), isCopy(written, file, p.now.Signed)
	for _, t := range log {
		continues := !copied && p.now.Descends(t.Signed) && edition.Has(t.Text, t.Serial, number)
		if continues || madeFrom(written, t.Signed) {
			return t.Signed, nil
		}
	}
	return nil, err
}

// isCopy reports whether a written file stands for one signed text, by its serial or signature. Any other file continues its edition.
func isCopy(written []byte, file *acl.File, inForce *acl.Signed) bool {
	return (file.Serial > 0 && file.Serial <= inForce.Serial) || madeFrom(written, inForce)
}

// madeFrom reports whether a text is an edited copy of a signed one.
func madeFrom(text []byte, of *acl.Signed) bool {
	for _, s := range of.Signatures { // nothing else has them; an editor may have changed the space around them
		if !bytes.Contains(text, []byte(base64.StdEncoding.EncodeToString(s.Sig))) {
			return false
		}
	}
	return true
}
