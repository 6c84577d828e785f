package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/sys/git"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/text/printable"
	"syncagent/internal/unary"
)

// Options say which files an Importer takes, and what it does with the other paths below its prefix.
type Options struct {
	Delete           bool     // delete the paths that the input lacks
	Yes              bool     // delete them even if the directory is empty, or the input is at the wrong depth
	DryRun           bool     // print the changes instead of writing them
	Include, Exclude []string // patterns, as for a mirror
	Mode             *uint32  // of all values, 0 for none; nil: that of each file
	FollowLinks      bool     // the directory was opened that way
	Differ           Differ   // makes the import a dry run that shows each change as a diff; may be nil

	batch.ModeFlags
	FollowsGit bool           // a file that git tracks has the x bit of git, and no write bits for other users
	Git        *git.Checkouts // lets several imports share the indexes that they read; may be nil
}

// Importer compares the values of a directory or stream with the store, and writes what differs. Some 1,000 values are compared at a
// time, and only they are in memory.
type Importer struct {
	Options
	Session
	Selection
	includes *filter.Filter // has only the patterns of Include
	own      *batch.Own
	stream   bool        // the input is no directory
	endless  func() bool // see Input
	collects bool        // the changes are for a rollout, which can leave nothing out
	previews bool        // it is a dry run, or collects for one
	report   Report
	modes    batch.Modes
	refused  refusals

	kubelet kubeletCopies
	started time.Time
	source  string // the name of the input
	dir     string // whose files are taken; empty: the input is a stream, or one file

	waits   map[string]incoming         // small values that were not compared yet, by path: of two for one path the later counts
	bytes   int                         // of their content
	ahead   map[string]incoming         // like waits, while the modes are checked in advance; else nil
	pending *largePut                   // a large file that differs, and is written before the next change; may be nil
	census  census                      // only with --delete
	empty   bool                        // the input had no values so far
	tools   map[string]bool             // whether the store has something below a name as tools give it to their own files
	skipped []string                    // paths that were left out; --delete keeps everything at and below them
	links   int                         // of them, symbolic links
	unseen  map[string]error            // by name, what may hide selected files, and why; only with --delete
	remarks map[convert.Remark]remarked // what was left out because nobody misses it

	unlike unlikeCommit // of skipped

	largeKeys  map[string]bool // the large values that lookAhead has searched, and whether they have a private key
	valueLimit int64           // limits.value of the agent; 0: not known yet
	lacksIndex bool            // git should have decided the mode of a file, but its index cannot be read

	intent       intent          // only with --wait
	unwritten    unwritten       // only with --diff
	plannedLarge map[string]bool // the large files that a dry run would write, for the sake of hard links
	held         error           // of a dry run: why the real one would delete nothing
	included     bool            // --include has matched a file
	uncounted    error           // the last reason why has could not tell
	sheltered    bool            // a value came from a private place, so those that --diff shows as deleted may have, too

	// Both are set in a rehearsal, and nil otherwise.
	stored    *Stored // answers in place of the agent
	rehearsal *Rehearsal
}

// Report counts what an import did.
type Report struct {
	Written   int `json:"written"`
	Unchanged int `json:"unchanged"`
	Deleted   int `json:"deleted"`
	Skipped   int `json:"skipped"`
}

// New returns an Importer that writes below prefix. Source is the name of its input.
func New(s Session, prefix string, o Options, source string) (*Importer, error) {
	selection, err := Select(prefix, o, source)
	if err != nil {
		return nil, err
	}
	kubelet, err := newKubeletCopies(o.Include, prefix, source)
	if err != nil {
		return nil, api.Errorf("usage", "%v", err)
	}
	includes, _ := filter.New(o.Include, nil, prefix, source) // Select has checked the patterns
	o.DryRun = o.DryRun || o.Differ != nil
	o.Git = cmp.Or(o.Git, &git.Checkouts{})
	i := &Importer{
		Options: o, Session: s, Selection: selection, includes: includes, previews: o.DryRun, own: batch.OwnOfImport(prefix, o.Include), source: source,
		waits: map[string]incoming{}, empty: true, tools: map[string]bool{}, remarks: map[convert.Remark]remarked{},
		census: census{prefix: prefix, stored: map[[16]byte]bool{}}, kubelet: kubelet, plannedLarge: map[string]bool{},
		unseen: map[string]error{}, modes: batch.Modes{ModeFlags: o.ModeFlags, AsksAll: o.DryRun}, largeKeys: map[string]bool{},
	}
	return i, nil
}

// Close frees the temporary files.
func (i *Importer) Close() {
	i.census.names.Close()
	i.intent.values.Close()
	i.kubelet.names.all.Close()
}

// Copy imports all values of an input.
func (i *Importer) Copy(ctx context.Context, in Input) error {
	i.started = time.Now()
	i.stream = in.Count == nil
	i.endless = in.Endless
	whole := in
	if !i.stream {
		i.dir = i.source
		in = in.Within(i.filter)
		if _, err := os.Lstat(filepath.Join(i.dir, batch.OwnPrefix)); err == nil { // the filter hides it
			i.own.Skips(batch.OwnPrefix)
		}
	}
	end := i.User.ShowProgress(in.Count)
	defer end()
	defer i.dropPending()
	var err error
	if i.Delete {
		judge := func(gaps *apiv1.Gaps) error { return i.checkDelete(ctx, whole, gaps) }
		err = i.below(ctx, judge, func(path string) { i.census.stored[hashOf(path)] = false })
	}
	if err == nil {
		err = i.checkAhead(ctx, in)
	}
	if err == nil {
		err = i.readAll(in.Read, func(v *convert.Value) error { return i.take(ctx, v) })
	}
	if err == nil {
		err = i.compareBatch(ctx)
	}
	if err == nil && !i.DryRun {
		err = i.refusal()
	}
	if err == nil && i.Delete {
		err = i.deleteRest(ctx)
	}
	if err == nil {
		err = i.sendPending(ctx, true)
	}
	if err == nil {
		err = i.Writer.Finish(ctx)
	}
	if err == nil {
		i.noteEnd(ctx)
		i.warnOfCopies(ctx)
	}
	if err != nil || !i.Delete || i.Waiter == nil {
		return err
	}
	deleted := &apiv1.ListRequest{Prefix: i.prefix, Deleted: true} // perhaps by an earlier run
	return i.Waiter.ExpectListed(ctx, deleted, func(e *apiv1.Entry) bool { return i.covers(e.GetPath()) })
}

// CheckIncluded follows Copy. It fails if the patterns of Include match neither a file nor a path that has a version: they are probably
// mistyped. A deleted path counts, so that an import with --delete can be repeated.
func (i *Importer) CheckIncluded(ctx context.Context, in Input) error {
	if len(i.Include) == 0 || i.included || i.report != (Report{}) || i.includesExcluded(in) {
		return nil
	}
	found, err := batch.FindVersion(ctx, i.Agent, i.prefix, Selection{i.prefix, i.includes}.covers)
	switch {
	case err != nil || found == batch.Present:
		return err
	case found == batch.Unknown:
		i.User.Warn("--include matches no file, and none of the values below %s that this host has", i.prefix)
		return nil
	}
	return api.Errorf(api.CodeNotFound, "--include matches no file, and no value below %s; nothing was changed", i.prefix).
		WithHint("check the patterns, which are relative to the input: %s", strings.Join(i.Include, " "))
}

// includesExcluded reports whether Include matches a file of a directory. Copy does not see those that Exclude matches too.
func (i *Importer) includesExcluded(in Input) bool {
	if i.stream || len(i.Exclude) == 0 {
		return false
	}
	err := in.Within(i.includes).Names(func(v *convert.Value) error {
		if i.includes.Takes(v.Name) {
			return errEnough
		}
		return nil
	})
	return errors.Is(err, errEnough)
}

// take imports one value.
func (i *Importer) take(ctx context.Context, v *convert.Value) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	i.User.Step()
	if v.IsPlace() {
		return i.takePlace(v)
	}
	i.included = i.included || i.includes.Takes(strings.TrimPrefix(v.Name, "/"))
	if i.mayHide(v) {
		i.noteUnseen(v)
	}
	if selected, remark := i.selects(ctx, v); !selected {
		return i.passOver(v, remark)
	}
	path := record.Join(i.prefix, strings.TrimPrefix(v.Name, "/"))
	if i.leavesOutMirrored(v, path) {
		i.skipped = append(i.skipped, path)
		return nil
	}
	if err := cmp.Or(v.LeftOut, checkWritable(path)); err != nil {
		return i.skip(path, v.Name, err)
	}
	if i.collects && !v.Expires.IsZero() {
		return i.skip(path, v.Name, errors.New("it was exported with an expiry, which a rollout cannot keep; use `syncagent import`"))
	}
	if v.Warning != "" {
		i.User.Warn("%s", v.Warning)
	}
	i.sheltered = i.sheltered || isHidden(v)
	if i.Mode != nil {
		v.Mode = i.Mode
		v.Chosen = true
	}
	if v.Link != "" {
		return i.link(ctx, path, v)
	}
	return i.put(ctx, path, v)
}

// selects reports whether a value is to be imported. Like a mirror, an import leaves out the files of version control, tools and
// mirrors. The remark says what such a file is, if the user should know.
func (i *Importer) selects(ctx context.Context, v *convert.Value) (selected bool, remark convert.Remark) {
	name := strings.TrimPrefix(v.Name, "/")
	if i.own.Skips("/"+name) || !i.filter.Takes(name) || strings.Contains("/"+name, "/.syncagent") {
		return false, convert.Remark{}
	}
	if i.leavesOutCopy(ctx, v) {
		return false, kubeletRemark
	}
	tool := filter.LeftOut(name)
	mac := i.stream && strings.HasPrefix(filepath.Base(tool), "._") // an archive shows by the content which of them are a Mac's
	if v.File != 0 && !mac && tool != "" && !i.filter.Names(name) && !i.has(ctx, tool) {
		return false, toolRemark
	}
	return !v.Remark.IsSet(), v.Remark
}

// has reports whether the store has something at or below a name. If it cannot tell, it reports false, and --delete keeps what is there.
func (i *Importer) has(ctx context.Context, name string) bool {
	has, asked := i.tools[name]
	if !asked {
		path := record.Join(i.prefix, name)
		r, err := unary.Call(ctx, i.Timeout, i.Agent.KV.Count, &apiv1.CountRequest{Prefix: path})
		if err != nil {
			i.skipped = append(i.skipped, path)
			i.uncounted = err
		}
		has = err == nil && r.GetCount() > 0
		i.tools[name] = has
	}
	return has
}

// unreadable leaves a file out, or ends the import if the whole input is invalid.
func (i *Importer) unreadable(path string, v *convert.Value, err error) error {
	if errors.Is(err, convert.ErrInput) {
		return err
	}
	return i.skip(path, v.Name, ioerr.Reason(err))
}

// skip reports a file that is left out. --delete keeps its path and everything below it. A rollout may leave nothing out.
func (i *Importer) skip(path, name string, err error) error {
	if i.collects {
		return fmt.Errorf("%s: %w", name, err)
	}
	i.report.Skipped++
	i.skipped = append(i.skipped, path)
	if errors.Is(err, convert.ErrLink) {
		i.links++
	}
	i.unlike.add(path, err)
	i.User.LeftOut(name, err)
	return nil
}

// Finish prints the counts, and returns the error of the import. Err is the result of Copy.
func (i *Importer) Finish(err error) error {
	r := i.report
	i.printModes() // also after an error: some of these paths may be written
	if err != nil {
		return err
	}
	switch {
	case i.Differ != nil:
		i.User.Note("nothing has changed; without --diff: %d written, %d unchanged, %d deleted", r.Written, r.Unchanged, r.Deleted)
	case i.DryRun:
		i.User.Note("nothing has changed; without --dry-run: %d written, %d unchanged, %d deleted", r.Written, r.Unchanged, r.Deleted)
	default:
		i.User.Show(r, func() { i.User.Note("%d written, %d unchanged, %d deleted", r.Written, r.Unchanged, r.Deleted) })
	}
	i.noteRemarks()
	if refusal := cmp.Or(i.held, i.refusal()); refusal != nil { // only a dry run gets here with one
		return batch.WouldRefuse(refusal)
	}
	if r.Skipped == 0 {
		return nil
	}
	return api.Errorf("partly", "left out %s", api.Counted(r.Skipped, "file")).WithHint("%s", i.whyLeftOut())
}

func (i *Importer) whyLeftOut() string {
	hint := "the reasons are listed above"
	if i.links > 0 && !i.stream {
		hint += "\nto import what the links lead to, add --follow-links"
	}
	return hint + i.gitHints()
}

const ofKubelet = "of the kubelet's copies in a Kubernetes volume, which --include would take"

// What an import leaves out, besides the remarks of package convert.
var (
	kubeletRemark = convert.Remark{One: ofKubelet, Many: ofKubelet}
	toolRemark    = convert.Remark{
		One:  "file of version control or temporary file of a tool, which --include would take",
		Many: "files of version control and temporary files of tools, which --include would take",
	}
	registeredRemark = convert.Remark{
		One:  "file at the path of a registration, which only its host writes",
		Many: "files at the paths of registrations, which only their hosts write",
	}
)

// remarked counts the files that were left out for one reason.
type remarked struct {
	first string
	count int
}

func (i *Importer) addRemark(remark convert.Remark, name string) {
	r := i.remarks[remark]
	i.remarks[remark] = remarked{first: cmp.Or(r.first, name), count: r.count + 1}
}

// noteRemarks says what was left out because nobody misses it.
func (i *Importer) noteRemarks() {
	i.own.Note(i.User)
	for remark, r := range i.remarks {
		i.User.Note("left out %s, first %s", printable.Plural(r.count, remark.One, remark.Many), r.first)
	}
}

// checkWritable returns an error if a user cannot write path.
func checkWritable(path string) error {
	if record.Reserved(path) {
		return errors.New("/.sys is reserved")
	}
	return record.CheckPath(path)
}

// ErrNoRoom means that a pipe is too long to be read twice. Input.Read still has all of it.
var ErrNoRoom = errors.New("no room to keep the input")

// Input is an open directory or stream.
type Input struct {
	Read   func(fn func(*convert.Value) error) error
	Names  func(fn func(*convert.Value) error) error // a look ahead, without contents; of a stream it may fail with ErrNoRoom
	Check  func(fn func(*convert.Value) error) error // a look ahead with contents; of a stream it may fail with ErrNoRoom
	Within func(*filter.Filter) Input                // the part that a filter selects; only of a directory
	Count  func() int                                // of files; nil: it is a stream
	Close  func() error
	// Endless reports whether the input may have broken off unnoticed. That is known once it has been read. It is nil if it cannot.
	Endless func() bool
}

// Directory returns the input that has the files of a directory.
func Directory(files convert.Dir, dryRun bool) Input {
	in := Input{Read: files.Read, Names: files.Names, Check: files.Read, Count: files.Count, Close: files.Close}
	in.Within = func(f *filter.Filter) Input { return Directory(files.Within(f), dryRun) }
	if !dryRun { // a mirror can wait only for a large file that was written before the files that name it
		in.Read = func(fn func(*convert.Value) error) error { return files.ReadLargeFirst(record.MaxInlineValue, fn) }
	}
	return in
}
