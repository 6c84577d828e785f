//go:build linux && !client

package deploycmd

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/internal/deployrecord"
	"syncagent/internal/record"
)

// comparison is what a deploy file would change. Call records.read, and then its methods comparePolicy, compareServices and compareValues in this order.
type comparison struct {
	*file
	policy   *policyedit.Plan   // nil: the file names none
	services *servicesedit.Plan // likewise, or they have drifted
	values   []*values
	records  *records

	// mayDefer reports whether the new policy brings a right to read some prefixes that the caller lacks now. Then they are compared
	// once it is in force. It is nil for a plan, which has to fail.
	mayDefer func(prefixes ...string) bool

	agentRule bool // the agent's host signs the writes, and no policy file would miss a rule that lets it publish the services

	quotedFlags string // lead a suggested write to the same fleet

	drifts   []drift
	stamps   deployrecord.Files // of the files that ask for nothing
	outdated []error            // parts that would undo changes which they have not seen
	refusals []error            // why apply would fail otherwise
}

// values is the comparison of one directory.
type values struct {
	*directory
	importer.Rehearsal
	deferred bool // the store could not be read, so all files count as new
}

func (v *values) differ() bool { return v.deferred || len(v.Changes) > 0 }

func rehearsalsOf(all []*values) (rehearsals []*importer.Rehearsal) {
	for _, v := range all {
		rehearsals = append(rehearsals, &v.Rehearsal)
	}
	return rehearsals
}

// commonPrefix returns the longest prefix that covers one or more directories.
func commonPrefix(all []*values) string {
	var prefixes []string
	for _, v := range all {
		prefixes = append(prefixes, v.Prefix)
	}
	return importer.CommonPrefix(prefixes)
}

func newComparison(env *cli.Env, name string) (*comparison, error) {
	f, err := readFile(env, name)
	if err != nil {
		return nil, err
	}
	if f.Policy == "" && f.Services == "" && len(f.Directories) == 0 {
		return nil, api.Errorf(api.CodeBadConfig, "%s: it names no policy, services file or directory", name).WithHint(fileHint)
	}
	if err := f.checkNotOmitted(); err != nil {
		return nil, err
	}
	r, err := newRecords(f)
	if err != nil {
		return nil, err
	}
	return &comparison{file: f, records: r}, f.checkApart()
}

// confirm takes the flag --yes for all directories.
func (c *comparison) confirm(yes bool) {
	for _, d := range c.Directories {
		d.options.Yes = bool(d.Yes) || yes
	}
}

func (c *comparison) policyDiffers() bool  { return c.policy != nil && c.policy.Differs }
func (c *comparison) servicesDiffer() bool { return c.services != nil && c.services.Differs }

func (c *comparison) differs() bool {
	return c.policyDiffers() || c.servicesDiffer() || slices.ContainsFunc(c.values, (*values).differ)
}

func (c *comparison) defers(prefixes ...string) bool {
	return c.mayDefer != nil && c.policyDiffers() && c.mayDefer(prefixes...)
}

func (c *comparison) note(outdated, refusal error) {
	if outdated != nil {
		c.outdated = append(c.outdated, c.withSave(outdated))
	}
	if refusal != nil {
		c.refusals = append(c.refusals, refusal)
	}
}

// compareValues rehearses the imports. The differ may be nil.
func (c *comparison) compareValues(ctx context.Context, s importer.Session, differ importer.Differ) error {
	for _, d := range c.Directories {
		c.values = append(c.values, &values{directory: d})
	}
	stored, err := readStored(ctx, s, c.values)
	if err != nil {
		return err
	}
	for n, v := range c.values {
		if api.CodeOf(stored[n].Err) == api.CodeDenied && c.defers(v.subtrees()...) {
			v.deferred, stored[n] = true, importer.Stored{}
		}
		if err := v.rehearse(ctx, s, stored[n], differ); err != nil {
			return v.needsRead(inDirectory(v.directory, err))
		}
		c.note(nil, inDirectory(v.directory, v.Refusal))
	}
	return nil
}

// readStored returns what the store has for each of some directories.
func readStored(ctx context.Context, s importer.Session, all []*values) ([]importer.Stored, error) {
	var selections []importer.Selection
	for _, v := range all {
		selection, err := importer.Select(v.Prefix, v.options, v.Dir)
		if err != nil {
			return nil, inDirectory(v.directory, err)
		}
		selections = append(selections, selection)
	}
	return importer.ReadStored(ctx, s, selections)
}

func (v *values) rehearse(ctx context.Context, s importer.Session, stored importer.Stored, differ importer.Differ) error {
	files, err := v.open()
	if err != nil {
		return err
	}
	defer files.Close() //nolint:errcheck // read only
	o := v.options
	o.Differ = differ
	v.Rehearsal, err = importer.Rehearse(ctx, s, v.Prefix, o, files, v.Dir, stored)
	v.Refusal = cmp.Or(v.Refusal, v.checkSubmodules())
	return err
}

// checkSubmodules refuses changes that come from an older checkout of a submodule. The record cannot tell: it knows only the commit
// of the deploy file.
func (v *values) checkSubmodules() error {
	for _, c := range v.Changes {
		stale := v.options.Git.StaleSubmodule(filepath.Join(v.Dir, record.Relative(v.Prefix, c.Path)))
		if stale != "" {
			return api.Errorf(api.CodePrecondition, "the submodule %s is behind the commit that its repository has for it", stale).
				WithHint("run `git submodule update --init --recursive`; to deploy its older commit, `git add` the submodule")
		}
	}
	return nil
}

// asSettings rewrites the flags in the hints of an import as the settings of a directory.
var asSettings = strings.NewReplacer(
	"add --follow-links", "set follow_links: true",
	"add --make-private", "set make_private: true",
	"add --mode keep", "set `mode: keep`",
	"add --exclude ", "add to exclude: ",
)

// inDirectory says in an error which directory it is about. It returns nil for nil.
func inDirectory(d *directory, err error) error {
	if err == nil || api.CodeOf(err) == api.CodeCanceled {
		return err
	}
	e := *api.ErrorOf(err)
	e.Message = d.Dir + ": " + e.Message
	e.Hint = asSettings.Replace(e.Hint)
	return &e
}

// needsRead is the function of that name for the subtrees of a directory.
func (d *directory) needsRead(err error) error {
	err = needsRead(err, d.subtrees()...)
	only, _ := d.selection.Bounds()
	if api.CodeOf(err) != api.CodeDenied || len(d.Include) == 0 || len(only) > 0 {
		return err
	}
	e := api.ErrorOf(err)
	return e.WithHint("%s\na pattern of include that begins with a slash and a name, such as /conf.d, needs the rule only for that subtree", e.Hint)
}

// needsRead names the missing rules in the error of a comparison that was denied. Any other error stays as it is.
func needsRead(err error, prefixes ...string) error {
	if api.CodeOf(err) != api.CodeDenied {
		return err
	}
	var rules []string
	for _, prefix := range slices.Compact(slices.Sorted(slices.Values(prefixes))) {
		rules = append(rules, "`NAME "+prefix+" read`")
	}
	return api.ErrorOf(err).WithHint("to compare this part, the caller and the host of its agent need the rule %s", strings.Join(rules, " and "))
}
