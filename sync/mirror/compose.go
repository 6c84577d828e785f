package mirror

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"syncagent/crdtstore/record"
)

// Composer is a Source with one file, Options.File, that is made of values of a store: a template. The file's version tells nothing
// about those values, so File.MadeOf names them, and the journal keeps that. The last good state is then a set of values, and a step
// on top of it is another text.
type Composer interface {
	// TrackValues asks for File.MadeOf, and for a Change whenever that differs. New calls it if the mirror can hold a change back.
	TrackValues()
	// Explain is Source.Absences for values.
	Explain(ctx context.Context, versions map[string]record.Version) (map[string]Absence, error)
	// Compose makes the file of these values in place of the present ones. Fetch has its content until the next call. It returns
	// false if there is no such file, for instance because the store does not have one of the versions any more.
	Compose(ctx context.Context, values Values) (f File, ok bool, err error)
}

// composer returns the source as a Composer; nil if it is none.
func (m *Mirror) composer() Composer {
	c, _ := m.src.(Composer)
	return c
}

// Values are the versions that a file is made of, by path; a zero version says that the path had no value. A key that ends in a
// slash is a prefix that was listed: the paths below it that are not in the map had no value.
type Values map[string]record.Version

// ParseValues undoes String. It leaves out what it cannot read.
func ParseValues(text string) Values {
	var texts map[string]string
	_ = json.Unmarshal([]byte(text), &texts) // an empty text is no values
	values := make(Values, len(texts))
	for path, v := range texts {
		values[path], _, _ = record.ParseVersion(v)
	}
	return values
}

// String returns the form for File.MadeOf. Equal values have equal forms.
func (v Values) String() string {
	texts := make(map[string]string, len(v))
	for path, version := range v {
		texts[path] = ""
		if !version.IsZero() {
			texts[path] = version.String()
		}
	}
	text, _ := json.Marshal(texts) // a map of strings always has one
	return string(text)
}

// AddListed notes that everything at and below a prefix was read.
func (v Values) AddListed(prefix string) { v[strings.TrimSuffix(prefix, "/")+"/"] = record.Version{} }

// Get returns the version of a path; false if the file does not depend on the path.
func (v Values) Get(path string) (record.Version, bool) {
	if version, ok := v[path]; ok {
		return version, true
	}
	for above := strings.TrimSuffix(path, "/"); ; above = above[:max(strings.LastIndexByte(above, '/'), 0)] {
		if _, listed := v[above+"/"]; listed || above == "" {
			return record.Version{}, listed
		}
	}
}

// shown returns the paths that had a value.
func (v Values) shown() map[string]record.Version {
	shown := maps.Clone(v)
	maps.DeleteFunc(shown, func(_ string, version record.Version) bool { return version.IsZero() })
	return shown
}

// onTop returns the values had, with those steps to the present ones that wait for nobody. Moved reports whether there was such a
// step, and accepted whether an operator accepted all others.
func (sp *stepper) onTop(ctx context.Context, had Values) (values Values, moved, accepted bool, err error) {
	s := sp.s
	now := ParseValues(s.desired.files[s.m.o.File].MadeOf)
	differs := map[string]record.Version{}
	for _, some := range []Values{had, now} {
		for path := range some.shown() {
			was, read := had.Get(path)
			if is, reads := now.Get(path); read && reads && was != is {
				differs[path] = was
			}
		}
	}
	if len(differs) == 0 {
		return had, false, false, nil
	}
	causes, err := s.m.composer().Explain(ctx, differs)
	if err != nil {
		return nil, false, false, fmt.Errorf("ask why values have changed: %w", err)
	}
	values = maps.Clone(had)
	yes, no := 0, 0
	for path, was := range differs {
		switch why := causes[path]; {
		case partOf(why, was, now[path]) != partChange, why == Expired: // the next version of one that expired is its renewal
			values[path], moved = now[path], true
		case why == Revoked:
			values[path], moved = record.Version{}, true
			no++
		case why == Accepted:
			yes++
		default:
			no++
		}
	}
	return values, moved, yes > 0 && no == 0, nil
}

// divideComposed finds the step on top of the last good state for a composed file whose change may not go live. Commands can refuse
// that step: a list from which all values have expired may do more harm than one that is out of date.
func (sp *stepper) divideComposed(ctx context.Context, all *parts) error {
	s := sp.s
	if len(all.change) == 0 || all.change[0].Base.MadeOf == "" {
		return nil
	}
	i := all.change[0]
	values, moved, accepted, err := sp.onTop(ctx, ParseValues(i.Base.MadeOf))
	all.accepted = accepted
	if err != nil || !moved && !sp.isLost(i) {
		return err
	}
	f, ok, err := s.m.composer().Compose(ctx, values)
	switch {
	case err != nil || !ok:
	case f.Version == i.Desired.Version:
		all.change, all.exempt = nil, all.change
	case f.Version != i.Base.Version || sp.isLost(i):
		i.Desired = s.desired.of(f)
		err = s.observe(&i) // it finds the mode
		all.lastGood = append(all.lastGood, i)
	}
	return err
}

// pinComposed is pin for a composed file.
func (fl *filler) pinComposed(ctx context.Context, had Values) error {
	s := fl.s
	values, _, _, err := s.stepper.onTop(ctx, had)
	if err != nil {
		return err
	}
	f, ok, err := s.m.composer().Compose(ctx, values)
	switch {
	case err != nil:
	case !ok:
		fl.holdFill("its last good text cannot be made of the values that the store still has")
	case f.Version != s.desired.files[s.m.o.File].Version:
		s.desired.put(f, s.mark)
		fl.pinned = true
	}
	return err
}
