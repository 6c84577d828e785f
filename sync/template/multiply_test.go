//go:build !race

// With the race detector sync.Pool drops a quarter of what it is given. A search then allocates its buffers again for every few
// matches, and the bytes that were allocated say nothing about the function.

package template

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	"syncagent/internal/test/testkit"
)

var functionCalls = flag.Int("calls", 3, "how often TestG10_NoFunctionMakesMuchOfLittle calls each function")

// Every function is called with arguments of some ten kilobytes that are made to multiply. It may allocate up to the limit of a text
// that it knows in advance; a function that multiplies without a check takes several times as much.
func TestG10_NoFunctionMakesMuchOfLittle(t *testing.T) {
	testkit.Slow(t)
	seed := testkit.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	const n = 24_000
	var pool []any
	for _, unit := range []string{"a", "a ", "a/", "\n", "$0", "(a)", "%[1]s", "2 ", "1 || ", ",", "a=b,"} {
		pool = append(pool, unit, strings.Repeat(unit, n))
	}
	texts, items := slices.Repeat([]string{"a"}, n), slices.Repeat([]any{"a"}, n)
	pool = append(pool, "", ".*", 0, 1, -1, 999, n, math.MaxInt, math.MinInt, int64(math.MaxInt64), uint32(1), 1e308, true, texts, items,
		map[string]any{strings.Repeat("a/", n): items}, time.Time{})
	for _, set := range []Functions{Consul, Confd} {
		newFunctions := func() (*run, template.FuncMap) {
			r, err := newRun(t.Context(), Template{Name: "t", Text: "sprig_"}, values{}, time.Time{})
			if err != nil {
				t.Fatal(err)
			}
			r.parsed, r.foreign = template.New("t"), errForeign
			if set == Confd {
				return r, r.confd()
			}
			return r, r.consul()
		}
		r, functions := newFunctions()
		for _, name := range slices.Sorted(maps.Keys(functions)) {
			f := &function{reflect.ValueOf(functions[name]), traitsOf(name)}
			for range *functionCalls {
				r.bounds = bounds{}
				args, described := drawArguments(random, f.fn.Type(), pool)
				bytes := allocatedBy(func() {
					defer func() { _ = recover() }() // that is how some refuse
					_, _ = r.call(f, args)
				})
				if bytes > 16*MaxText {
					t.Errorf("%s%s allocated %d MiB", name, described, bytes>>20)
				}
			}
		}
	}
}

// drawArguments draws arguments of the right types. A parameter for which the pool has none gets its zero value.
func drawArguments(random *rand.Rand, f reflect.Type, pool []any) (args []any, described string) {
	types := slices.Collect(f.Ins())
	if f.IsVariadic() {
		types = append(types[:len(types)-1], slices.Repeat([]reflect.Type{types[len(types)-1].Elem()}, 1+random.IntN(3))...)
	}
	for _, want := range types {
		arg := reflect.Zero(want)
		for _, i := range random.Perm(len(pool)) {
			if v := reflect.ValueOf(pool[i]); v.Type().AssignableTo(want) || (want == reflect.TypeFor[number]() && (v.CanInt() || v.CanFloat())) {
				arg, described = v, described+fmt.Sprintf(" pool[%d]", i)
				break
			}
		}
		if m, ok := arg.Interface().(map[string]any); ok { // functions change it
			arg = reflect.ValueOf(maps.Clone(m))
		}
		args = append(args, arg.Interface())
	}
	return args, described
}
