package template

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// What a template may take. It runs in the agent, and any host that may write a value may have written it.
const (
	MaxTemplate = 1 << 20  // bytes of its text
	MaxText     = 16 << 20 // bytes of the result, and of each text that a function returns

	maxRead      = 64 << 20    // bytes of all values and files that it reads, and of a list or map
	maxAllocated = 256 << 20   // bytes of all that functions return: variables may hold it until the end
	maxValues    = 100_000     // that it reads
	maxItems     = 1_000_000   // of a list that functions make, and of a text that is read as JSON, where each takes a hundred bytes
	maxSteps     = 300_000     // rounds of loops and calls of functions
	maxDepth     = 100         // of templates that call each other
	maxStack     = 200_000     // variables of all templates that call each other; a level of nesting counts as nestingCost of them
	maxBuffered  = 2 * MaxText // bytes that the templates which call each other have written so far
	maxNested    = 1000        // of lists and maps in each other: they are walked recursively
)

var (
	errSteps     = fmt.Errorf("more than %d steps: a loop in it does not end, or lists are too long", maxSteps)
	errDeep      = fmt.Errorf("templates call each other more than %d deep: does one call itself?", maxDepth)
	errStack     = fmt.Errorf("it has more than %d variables, or actions more than %d deep in each other", maxStack, maxStack/nestingCost)
	errNested    = fmt.Errorf("lists and maps lie more than %d deep in each other", maxNested)
	errLong      = fmt.Errorf("a text in it has more than %d MiB", MaxText>>20)
	errTooLarge  = fmt.Errorf("it reads more than %d MiB or %d values, or makes a list as large", maxRead>>20, maxValues)
	errAllocated = fmt.Errorf("its functions return more than %d MiB in all", maxAllocated>>20)
)

// bounds counts what a rendering takes.
type bounds struct {
	steps, depth, stack, read, values, allocated, buffered int
	// changed says that a function has changed a list or map. What refers to it may have grown since it was measured, or even
	// hold itself, so from then on arguments are measured as well.
	changed bool
}

func (b *bounds) reads(size int) error {
	b.read, b.values = b.read+size, b.values+1
	if b.read > maxRead || b.values > maxValues {
		return errTooLarge
	}
	return nil
}

// step counts a round of a loop, or a call. text/template knows no context, so it is also where a rendering ends early.
func (r *run) step() (string, error) {
	r.steps++
	if r.steps > maxSteps {
		return "", errSteps
	}
	return "", r.ctx.Err()
}

// enter counts the call of a template whose frame has this size; leave undoes it.
func (r *run) enter(frame int) (string, error) {
	r.depth, r.stack = r.depth+1, r.stack+frame
	if r.depth > maxDepth {
		return "", errDeep
	}
	if r.stack > maxStack {
		return "", errStack
	}
	return r.step()
}

func (r *run) leave(frame int) string {
	r.depth, r.stack = r.depth-1, r.stack-frame
	return ""
}

// overhead is what each element of a list or map takes at least.
const overhead = 16

// measure returns an error if a value takes more than the most, with all that it refers to, or if it is nested too deep.
func measure(v any, most int) error {
	s := size{left: most}
	s.take(v, 0)
	return s.err()
}

func (s *size) err() error {
	switch {
	case s.deep:
		return errNested
	case s.left < 0:
		return errTooLarge
	}
	return nil
}

// size measures a value, and notes what it holds.
type size struct {
	left int  // bytes up to the limit
	deep bool // nested beyond maxNested

	visit      func(text string) // called for each text in it; may be nil
	checksUTF8 bool

	// Found so far.
	text, items, maps int  // bytes of texts, values of any kind, and maps with entries
	null, absent      bool // see missing
	notation          bool // something that Go prints in its own notation: a map, or an object without a String method
	notUTF8           bool // only with checksUTF8
}

// enter counts a value, and reports whether the limits allow to look into it.
func (s *size) enter(depth int) bool {
	s.left -= overhead
	s.items++
	s.deep = s.deep || depth > maxNested
	return s.left >= 0 && !s.deep
}

func (s *size) takeText(text string) {
	s.left -= len(text)
	s.text += len(text)
	s.notUTF8 = s.notUTF8 || (s.checksUTF8 && !utf8.ValidString(text))
	if s.visit != nil {
		s.visit(text)
	}
}

func (s *size) takeTexts(depth int, texts ...string) {
	for i := 0; i < len(texts) && s.enter(depth); i++ {
		s.takeText(texts[i])
	}
}

// take measures a value. The usual types have cases of their own, because reflection would take most of the time of a rendering.
func (s *size) take(v any, depth int) {
	if !s.enter(depth) {
		return
	}
	switch v := v.(type) {
	case string:
		s.takeText(v)
	case bool, int, int64, whole:
	case written:
		s.left -= 2*overhead + len(v.number().text)
	case null:
		s.null = true
	case []any:
		for i := 0; i < len(v) && s.left >= 0; i++ {
			s.left -= overhead // of the interface
			s.take(v[i], depth+1)
		}
	case map[string]any:
		s.absent, s.notation = s.absent || v == nil, s.notation || v != nil
		s.maps += min(len(v), 1)
		for name, element := range v {
			if !s.enter(depth + 1) {
				return
			}
			s.takeText(name)
			s.left -= overhead
			s.take(element, depth+1)
		}
	case map[string]string:
		s.notation = true
		s.maps += min(len(v), 1)
		for name, text := range v {
			s.takeTexts(depth+1, name, text)
		}
	case []string:
		s.takeTexts(depth+1, v...)
	case []*Pair:
		s.notation = s.notation || len(v) > 0
		for i := 0; i < len(v) && s.enter(depth+1); i++ {
			s.takeTexts(depth+2, v[i].Path, v[i].Key, v[i].Value)
		}
	default:
		s.takeOther(v, depth)
	}
}

func (s *size) takeOther(v any, depth int) {
	if missing(v) {
		s.absent = true
		return
	}
	_, hasText := v.(fmt.Stringer)
	value := reflect.Indirect(reflect.ValueOf(v))
	switch value.Kind() {
	case reflect.Slice:
		for i := 0; i < value.Len() && s.left >= 0; i++ {
			s.takeValue(value.Index(i), depth+1)
		}
	case reflect.Map:
		s.notation = true
		s.maps += min(value.Len(), 1)
		for entries := value.MapRange(); entries.Next() && s.left >= 0; {
			s.takeValue(entries.Key(), depth+1)
			s.takeValue(entries.Value(), depth+1)
		}
	case reflect.Struct:
		s.notation = s.notation || !hasText
		for i := range value.NumField() {
			s.takeValue(value.Field(i), depth+1)
		}
	default:
	}
}

func (s *size) takeValue(v reflect.Value, depth int) {
	switch {
	case v.Kind() == reflect.String:
		s.takeTexts(depth, v.String())
	case v.CanInterface():
		s.take(v.Interface(), depth)
	default: // a private field of a time or a version
		s.enter(depth)
	}
}

// parseable returns an error if a text of JSON or YAML may have more elements than there is memory for. Each of the marks is
// counted as one.
func parseable(s string, most int, marks ...string) error {
	items := 0
	for _, mark := range marks {
		items += strings.Count(s, mark)
	}
	if items > most {
		return fmt.Errorf("a text that is parsed has more than %d elements", most)
	}
	return nil
}

// capped collects a text up to a length.
type capped struct {
	text bytes.Buffer
	full bool
	// shared counts the bytes of this text and of those that wait for it; nil: there are no others.
	shared *int
}

func (c *capped) Write(b []byte) (int, error) {
	if c.text.Len()+len(b) > MaxText || c.shared != nil && *c.shared+len(b) > maxBuffered {
		c.full = true
		return 0, errLong
	}
	if c.shared != nil {
		*c.shared += len(b)
	}
	return c.text.Write(b)
}
