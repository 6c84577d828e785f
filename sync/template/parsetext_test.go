package template

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestAssignmentsIn(t *testing.T) {
	for text, want := range map[string]int{
		`$a = 1; {{ $a := 1 }} b := {{ $a = 2 }}=`: 2,
		`{{ print "=}}\"" '=' ($a := 1) }}`:        1,
		"{{ `=` }}{{- /* it's = }} */}}{{$a:=1}}":  1,
		`{{ "= }} {{ $a := 1 }}`:                   0,
	} {
		if got := variablesIn(text, "{{", "}}").assignments; got != want {
			t.Errorf("%s: %d, want %d", text, got, want)
		}
	}
}

func TestLimitOfVariables(t *testing.T) {
	most := strings.Repeat("{{$a := 1}}", maxAssignments)
	if _, err := Render(t.Context(), Template{Name: "t", Text: most}, noValues{}); err != nil {
		t.Error(err)
	}
	_, err := Render(t.Context(), Template{Name: "t", Text: most + "{{$a = 2}}"}, noValues{})
	if err == nil || !strings.Contains(err.Error(), "t: it sets variables in 10001 places") {
		t.Error(err)
	}
}

func TestLimitOfUsesCountsOnlyVariablesInScope(t *testing.T) {
	const uses = 2 * maxSearched / maxAssignments
	text := strings.Repeat("{{$a := 1}}", maxAssignments) + strings.Repeat("{{$a}}", uses)
	_, err := Render(t.Context(), Template{Name: "t", Text: text}, noValues{})
	if err == nil || !strings.Contains(err.Error(), "t: the uses of variables") {
		t.Error(err)
	}
	scoped := strings.Repeat("{{- with $a := 1}}{{$a}}{{$a}}{{end}}", maxAssignments)
	if got := variablesIn(scoped, "{{", "}}").searched; got != 2*maxAssignments {
		t.Errorf("%d variables are searched, want one for each use", got)
	}
}

func TestTimeLimitEndsParsing(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	slow := strings.Repeat("{{$a := 1}}", 2000) + "{{$b := 1}}" + strings.Repeat("{{$b}}", 20_000)
	r, err := newRun(ctx, Template{Name: "t", Text: slow}, noValues{}, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.parse(); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the parser ran to its end: %v", err)
	}
}
