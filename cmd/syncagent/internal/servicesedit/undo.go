package servicesedit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/edition"
	"syncagent/sync/spec"
)

// NoServices is the text of a file without services.
const NoServices = "{}\n"

// Undoing is the published file without a change.
type Undoing struct {
	Text     []byte
	deployed bool // see policy.Undo
}

// textOr returns the text, or for nil that of a named file.
func (u *Undoing) textOr(env *cli.Env, name string) ([]byte, error) {
	if u == nil {
		return ReadFile(env, name)
	}
	return u.Text, nil
}

// isDeployed reports whether the file of a plan counts as a repository's. It does for nil.
func (u *Undoing) isDeployed() bool { return u == nil || u.deployed }

// Verifier returns a function that returns the file in a value, or nil unless a present or replaced admin has signed it.
func Verifier(ctx context.Context, env *cli.Env) (func(value []byte) *services.Signed, error) {
	network, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return nil, err
	}
	keys := network.Admins.Keys()
	for _, handover := range network.Admins.Followed() {
		keys = slices.Concat(keys, handover.From)
	}
	return func(value []byte) *services.Signed {
		s, invalid := services.ParseSigned(value)
		if invalid != nil || s.Verify(network.ID, acl.Pin(network.ID, keys)) != nil {
			return nil
		}
		return s
	}, nil
}

// Newest returns the published file, or nil.
func Newest(ctx context.Context, env *cli.Env) (*services.Signed, error) {
	policy, err := env.Policy(ctx)
	if err != nil {
		return nil, err
	}
	p, err := readPublished(ctx, env, policy)
	return p.newest, err
}

// Between returns what changes from one text to another. An invalid text has no services.
func Between(before, after []byte) []Change {
	next, _ := services.Parse("", after)
	was := &services.Signed{Text: before}
	old, _ := was.File()
	p := &Plan{compared: &comparison{file: next, running: runningFiles{newest: was}}}
	for _, group := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(old.Groups(), next.Groups())))) {
		p.addGroup(group)
	}
	return p.Changes
}

// FromPublished returns what the file changes in the published one, whether or not the hosts run that.
func (p *Plan) FromPublished() []Change {
	before := []byte(NoServices)
	if newest := p.compared.before.newest; newest != nil {
		before = newest.Text
	}
	return Between(before, p.compared.written.text)
}

// entry is a service or a registration in a text.
type entry struct {
	group, list string // where it stands, as in "@web" and "mirrors"
	index       int
	place       string // as in "@web: mirror certs"
	settings    string // all of them, in a form that does not depend on the layout
}

func entriesOf(text []byte) (all []entry) {
	groups, faults := config.ParseServices(text)
	if len(faults) > 0 {
		return nil
	}
	for _, g := range groups {
		add := func(kind string, index int, name string, settings []spec.Setting) {
			e := entry{group: g.Name, list: kind + "s", index: index, place: fmt.Sprintf("%s: %s %s", g.Name, kind, name)}
			for _, s := range settings {
				e.settings += fmt.Sprintf("%s=%q ", s.Key, s.Text())
			}
			all = append(all, e)
		}
		for i := range g.Mirrors {
			add("mirror", i, g.Mirrors[i].Name, spec.Settings(&g.Mirrors[i]))
		}
		for i := range g.Templates {
			add("template", i, g.Templates[i].Name, spec.Settings(&g.Templates[i]))
		}
		for i, r := range g.Registrations {
			add("registration", i, cmp.Or(r.Name, r.Path), spec.Settings(&g.Registrations[i]))
		}
	}
	return all
}

// Places returns the settings of each service and registration of a text, by a name for messages. Two changes touch the same service
// if they change the same place.
func Places(text []byte) map[string]string {
	places := map[string]string{}
	for _, e := range entriesOf(text) {
		places[e.place] += e.settings
	}
	return places
}

// TakeBack returns the published file without the change from one text to another. It keeps comments and layout, unless a later change
// has edited the same lines.
func TakeBack(now *services.Signed, before, after []byte, deployed bool) (*Undoing, error) {
	present := sourceOf(now.Text).text
	before, after = sourceOf(before).text, sourceOf(after).text
	was, is, want := Places(before), Places(after), Places(present)
	goesBack := func(place string) bool { return was[place] != is[place] }
	maps.DeleteFunc(want, func(place, _ string) bool { return goesBack(place) })
	for place, settings := range was {
		if goesBack(place) {
			want[place] = settings
		}
	}
	fits := func(text []byte) bool {
		_, invalid := services.Parse("", text)
		return invalid == nil && maps.Equal(Places(text), want)
	}
	text := present // an earlier undo may have done the work
	if bytes.Equal(present, after) || !fits(text) {
		text = mergeLines(after, before, present)
	}
	if !fits(text) {
		text = rebuild(present, before, goesBack)
	}
	if !fits(text) {
		return nil, api.Errorf(api.CodePrecondition, "the earlier services do not fit beside the later ones").
			WithHint("take the change back by hand, with `syncagent services edit`")
	}
	if !deployed {
		return &Undoing{Text: copyOf(&services.Signed{Text: text, Serial: now.Serial})}, nil
	}
	mark := edition.Mark{Text: edition.Text{Network: now.Network, Serial: now.Serial, Body: text}, Edition: edition.Of(now.Text)}
	return &Undoing{Text: mark.After(text), deployed: true}, nil
}

// rebuild writes a file anew, with one line for each entry: those of the present text, and for some places those of an earlier one.
func rebuild(present, before []byte, goesBack func(place string) bool) []byte {
	var order []entry
	lines := map[string]string{}
	for i, text := range [][]byte{present, before} {
		flow := flowEntries(text)
		for _, e := range entriesOf(text) {
			if !slices.ContainsFunc(order, func(other entry) bool { return other.place == e.place }) {
				order = append(order, e)
			}
			if isEarlier := i == 1; isEarlier == goesBack(e.place) {
				lines[e.place] = flow(e)
			}
		}
	}
	order = slices.DeleteFunc(order, func(e entry) bool { return lines[e.place] == "" })
	slices.SortStableFunc(order, func(a, b entry) int { return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.list, b.list)) })
	var out strings.Builder
	var last entry
	for _, e := range order {
		if e.group != last.group {
			fmt.Fprintf(&out, "%q:\n", e.group)
		}
		if e.group != last.group || e.list != last.list {
			fmt.Fprintf(&out, "  %s:\n", e.list)
		}
		fmt.Fprintf(&out, "    - %s\n", lines[e.place])
		last = e
	}
	return []byte(cmp.Or(out.String(), NoServices))
}

// AwaitConnected follows Publish, and returns when the connected hosts run the file. It leaves the wait of the command to Await.
func (p *Plan) AwaitConnected(ctx context.Context, env *cli.Env) error {
	w, err := Options{wait: "connected"}.writer(ctx, env)
	if err != nil {
		return err
	}
	w.MayBeAlone = true
	for _, path := range p.sent.paths {
		now, err := env.Newest(ctx, path)
		if err != nil {
			return err
		}
		w.Expect(path, now.GetVersion())
	}
	if err := w.AwaitHosts(ctx); w.Refused() || ctx.Err() != nil { // it is no fault that no host follows the file
		return err
	}
	return nil
}
