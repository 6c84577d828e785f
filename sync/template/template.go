// Package template renders a file from values of a store, with text/template and the functions of consul-template or confd.
//
// Render is pure: the same template and the same state of the store give the same bytes. A Source shows the result as one file
// to a mirror, which brings it to disk, and renders anew when something changes that the template used.
//
// Guarantees:
//   - The text is rendered from one state of the store.
//   - Values are data: text in them is never parsed as a template.
//   - A template that the store or another user can change reads neither files nor environment variables of the host.
//   - Rendering ends: the rounds of loops, the depth of templates, what is read and every text that is made are bounded.
//   - The text is right, or there is none: no function turns an absent field or its own failure into text or zero.
//   - Errors name paths, functions and places in the template. They quote no value.
//
// The version of the file follows from its text, so equal texts are no change. A Source keeps the values that it has read, and
// asks the agent only for the changes since. Within the agent it reads one snapshot; a service that has to read further values
// then checks that none has changed.
package template

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
)

// Functions names a set of functions. Some have one name in both sets and do something else.
type Functions string

// The sets of functions. An empty one is Consul.
const (
	Consul Functions = "consul-template"
	Confd  Functions = "confd"
)

// Template is a text to render.
type Template struct {
	Name      string // in errors
	Text      string // at most MaxTemplate bytes
	Functions Functions
	Prefix    string // keys are looked up below this path of the store; empty: all
	// Keys are the only parts of Prefix in which the template finds values, as in a resource of confd; empty: all.
	Keys []string
	// LeftDelim and RightDelim enclose what is not text; empty: {{ and }}.
	LeftDelim, RightDelim string
	// Foreign is a template whose author is not this host's operator, but any host that may write a value: it sees neither files nor
	// environment variables of the host.
	Foreign bool
	// Self returns the name of this host in the policy, which {self} stands for in a key and in Keys. It may be nil.
	Self func(context.Context) (string, error)

	literalSelf func(path string) bool // see Source.takesSelfLiterally; may be nil
	inForce     func(part string) bool // see Source.hasUsed; may be nil
}

// Value is what a path of the store shows.
type Value struct {
	Path    string
	Version record.Version
	Mode    uint16 // permission bits; 0: none were given
	Text    string
	Expires bool // it has a TTL
	Reload  bool // it was put to force a reload

	ExpiresAt time.Time // as of this reading; zero: never, or not known
	Renewed   bool      // the TTL is known to have been renewed
}

// Reader reads one state of a store.
type Reader interface {
	// Get returns the value of a path; false if it has none.
	Get(path string) (Value, bool, error)
	// List calls fn for everything at and below a prefix, in any order. Texts are empty unless they are asked for. An error of
	// fn ends it and is returned.
	List(prefix string, texts bool, fn func(Value) error) error
}

// Result is a rendered text.
type Result struct {
	Text []byte
	// Mode has the permission bits that every used value allows; those without a mode allow all.
	Mode uint16
	Used Used // also if rendering failed

	versionMode uint16 // see Source.versionOf; 0: it is Mode
}

// MissingError says which values a template needs and the store does not have. The path of a list ends with a slash.
type MissingError struct{ Paths []string }

func (e *MissingError) Error() string {
	const most = 5
	text := "no value at " + strings.Join(e.Paths[:min(len(e.Paths), most)], ", ")
	if more := len(e.Paths) - most; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// Render renders a template from one state of a store. Errors: *MissingError, those of ctx and of the reader, and faults of the
// template.
func Render(ctx context.Context, t Template, from Reader) (Result, error) {
	return renderAs(ctx, t, nil, from)
}

// renderAs is Render for a template that may not read the host if foreign gives a reason.
func renderAs(ctx context.Context, t Template, foreign error, from Reader) (Result, error) {
	if t.Foreign {
		foreign = errForeign
	}
	var now time.Time
	for first := true; ; first = false {
		r, err := newRun(ctx, t, from, now)
		if err != nil {
			return Result{}, err
		}
		r.foreign = foreign
		text, err := r.execute()
		if !first || !r.timed || err != nil {
			return r.result(text, err, foreign), err
		}
		now = r.used.latest().Time() // the time is that of the latest write, so that rendering again gives the same bytes
	}
}

// result returns what a run has made. Foreign is that of its start.
func (r *run) result(text []byte, failure, foreign error) Result {
	result := Result{Text: text, Mode: r.mode, Used: r.used, versionMode: r.mode & r.tested}
	if failure != nil {
		return result
	}
	if mode, only := showsOnlyNames(r, text, foreign); only {
		result.Mode, result.Used.privateListed = mode, ""
	}
	return result
}

// run is one rendering.
type run struct {
	ctx     context.Context
	t       Template
	root    string   // t.Prefix, clean
	visible []string // the prefixes of t.Keys, none below another; without them, root
	from    Reader
	now     time.Time
	timed   bool // the template asked for the time
	parsed  *template.Template

	tested      uint16 // the permission bits that the values allow whose existence was tested
	hidesListed bool   // see showsOnlyNames
	used        Used
	mode        uint16
	scratch     scratch
	counted     map[*parse.Tree]bool // those that have the calls of count
	texts       []readText           // see whichValue
	missing     []string
	readErr     error // of the reader
	foreign     error // why the template may not read the host; nil: it may

	hasSafeItems bool // the store has a value for one of the safe lists

	literalWords map[string]bool // see checkWords

	placeholders placeholders
	twins        template.FuncMap // of the parsers, see optionalPrefix
	bounds
}

func newRun(ctx context.Context, t Template, from Reader, now time.Time) (*run, error) {
	root, err := record.CleanPrefix(t.Prefix)
	if err != nil {
		return nil, err
	}
	if len(t.Text) > MaxTemplate {
		return nil, fmt.Errorf("template %s: %d bytes, the limit is %d", t.Name, len(t.Text), MaxTemplate)
	}
	if strings.Contains(t.Text, "{\x00{") { // it would render as it is
		return nil, fmt.Errorf("%s: it is UTF-16; save it as UTF-8", t.Name)
	}
	r := &run{
		ctx: ctx, t: t, root: root, from: from, now: now, mode: record.MaxMode, tested: record.MaxMode,
		used: newUsed(), scratch: scratch{}, counted: map[*parse.Tree]bool{}, placeholders: placeholders{},
		twins: template.FuncMap{}, literalWords: map[string]bool{},
	}
	r.visible, err = r.visibleParts()
	return r, err
}

// parse sets r.parsed.
func (r *run) parse() error {
	functions, missingKey := r.consul(), "missingkey=zero"
	switch r.t.Functions {
	case "", Consul:
	case Confd:
		functions, missingKey = r.confd(), "missingkey=default"
	default:
		return fmt.Errorf("functions %q: want %s or %s", r.t.Functions, Consul, Confd)
	}
	parsed := template.New(r.t.Name).Option(missingKey).Delims(r.t.LeftDelim, r.t.RightDelim).Funcs(r.guarded(functions)).Funcs(builtins)
	if err := r.parseText(parsed, r.t.Text); err != nil {
		r.addNamed(literalCallsIn(r.t))
		return err
	}
	r.parsed = parsed
	return nil
}

func (r *run) execute() ([]byte, error) {
	if err := r.parse(); err != nil {
		return nil, err
	}
	r.count(r.parsed)
	out := &output{run: r}
	err := r.parsed.Execute(out, nil)
	r.requireSafeItems()
	switch {
	case r.ctx.Err() != nil:
		return nil, context.Cause(r.ctx)
	case r.readErr != nil:
		return nil, r.readErr
	case len(r.missing) > 0: // what it did without them means nothing
		return nil, &MissingError{r.missing}
	case err != nil:
		return nil, fmt.Errorf("%w%s", runError(r.t.Name, err), r.whichValue(err))
	}
	return out.text.Bytes(), nil
}

// unsupported says for functions of consul-template and confd that query anything but the store what to do instead.
var unsupported = []struct{ names, asks, instead string }{
	{
		"service services node nodes connect caRoots caLeaf datacenters partitions peerings exportedServices importedServices nomadService nomadServices " +
			"byTag byPort byMeta",
		"a service catalogue", "let the backends register themselves, and list them with safeLs, as /usr/share/doc/syncagent/docs/backends.md shows",
	},
	{
		"secret secrets pkiCert nomadVar nomadVarList nomadVarListSafe nomadVarExists",
		"Vault or Nomad", "store the secret as a value, as /usr/share/doc/syncagent/docs/secrets.md shows",
	},
	{
		"lookupIP lookupIPV4 lookupIPV6 lookupSRV lookupIfaceIPV4 lookupIfaceIPV6 sockaddr",
		"the network", "store the address as a value, or set an environment variable and use env or getenv",
	},
	{"plugin", "another program", "run the program by a timer that puts its result with syncagent put"},
	{"writeToFile", "the disk", "make a template for each file"},
	{"cget cgets cgetv cgetvs", "a key for encrypted values", "store the values as they are: the agents encrypt them in transit"},
	{"spew_dump spew_printf spew_sdump spew_sprintf", "the memory of the program", "use toJSON"},
}

var undefined = lazyregexp.New(`function "(\w+)" not defined`)

func (r *run) parseError(err error) error {
	text := strings.TrimPrefix(err.Error(), "template: ")
	name := undefined().FindStringSubmatch(text)
	if name == nil {
		return errors.New(text)
	}
	for _, e := range unsupported {
		if slices.Contains(strings.Fields(e.names), name[1]) {
			return fmt.Errorf("%s: it reads something else than the store (%s): %s", text, e.asks, e.instead)
		}
	}
	if sprig, ok := strings.CutPrefix(name[1], "sprig_"); ok && slices.Contains(nondeterministic, sprig) {
		return errors.New(text + ": it returns something else each time, so the file would change each time: store the result as a value")
	}
	others, other := r.confd(), Confd
	if r.t.Functions == Confd {
		others, other = r.consul(), Consul
	} else if _, has := r.sprigs()[name[1]]; has {
		return errors.New(text + ": write sprig_" + name[1])
	}
	if _, has := others[name[1]]; has {
		return fmt.Errorf("%s: %s has it: choose its functions (--functions %s, or functions: %s)", text, other, other, other)
	}
	return errors.New(text + ": /usr/share/doc/syncagent/docs/templates.md lists all functions")
}

var (
	// quoting matches where text/template puts a value into an error.
	quoting = lazyregexp.New(`(?s)(range can't iterate over|can't use) .*`)
	// showing matches what it says of shown and ranged, which are not in the template.
	showing = lazyregexp.New(`executing .* error calling _(shown|ranged): `)
)

// runError returns an error of text/template without the values that it quotes.
func runError(name string, err error) error {
	for _, bound := range []error{errSteps, errDeep, errStack, errNested, errLong, errTooLarge, errAllocated} {
		if errors.Is(err, bound) {
			return fmt.Errorf("%s: %w", name, bound)
		}
	}
	text := withoutAdded(strings.TrimPrefix(err.Error(), "template: "))
	if showing().MatchString(text) {
		return errors.New(showing().ReplaceAllString(text, ""))
	}
	return errors.New(quoting().ReplaceAllString(text, "$1 this value"))
}
