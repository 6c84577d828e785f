package registration

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/sync/spec"
)

func TestEachFailureTakesAPassToOutweigh(t *testing.T) {
	for results, want := range map[string]string{ // + passes, or renews
		"++-++":                "++ ++",
		"+--+++":               "+   ++",
		"-----++":              "     ++",
		"---+---+---+":         "   +        ",
		"+------------+++++-+": "+                + +",
	} {
		var h health
		var got strings.Builder
		for _, result := range results {
			h = h.after(map[rune]error{'-': errors.New("down")}[result])
			got.WriteString(map[bool]string{true: "+", false: " "}[h.failure == ""])
		}
		if got.String() != want {
			t.Errorf("%s: got the renewals %q, want %q", results, got.String(), want)
		}
	}
}

func TestFirstPassGivesARoleBack(t *testing.T) {
	const failsTwice = `echo >>"$0"; n=$(wc -l <"$0"); [ $n != 2 ] && [ $n != 3 ]`
	e := spec.Registration{
		Probe: []string{"sh", "-c", failsTwice, filepath.Join(t.TempDir(), "runs")}, ProbeSelectsRole: true,
		TTL: spec.Duration(3 * time.Millisecond), Timeout: spec.Duration(time.Minute),
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	want := []bool{true, false, false, true}
	var got []bool
	p := Probers{
		Log:         slog.New(slog.DiscardHandler),
		AwaitResume: func(context.Context, string, time.Duration) bool { return false },
		Beat: func(_ context.Context, _, failure string) bool {
			got = append(got, failure == "")
			if len(got) == len(want) {
				cancel()
			}
			return failure == ""
		},
	}
	p.run(ctx, &e)
	if !slices.Equal(got, want) {
		t.Errorf("got the renewals %v, want %v", got, want)
	}
}
