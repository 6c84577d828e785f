package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
)

// output is stdout. It keeps the first error, so that commands can print without checking: run returns the error at the end.
// A full disk thus never looks like a short result.
type output struct {
	w   io.Writer
	err error
}

func (o *output) Write(b []byte) (int, error) {
	if o.err != nil {
		return 0, o.err
	}
	n, err := o.w.Write(b)
	o.err = err
	return n, err
}

// terminal reports whether the output is a terminal.
func (o *output) terminal() bool { return isTerminal(o.w) }

func isTerminal(v any) bool {
	f, ok := v.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// input is stdin. A read ends when ctx does, so that a command can be interrupted while it waits for input.
type input struct {
	ctx context.Context //nolint:containedctx // an io.Reader has no other place for it
	r   io.Reader
}

func (i *input) Read(b []byte) (n int, err error) {
	type result struct {
		data []byte
		err  error
	}
	done := make(chan result, 1)
	own := make([]byte, len(b)) // the caller may reuse b as soon as this returns
	go func() {
		n, err := i.r.Read(own)
		done <- result{own[:n], err}
	}()
	select {
	case <-i.ctx.Done():
		return 0, i.ctx.Err()
	case r := <-done:
		return copy(b, r.data), r.err
	}
}

func (i *input) terminal() bool { return isTerminal(i.r) }

// printJSON writes v as one line. It is for types that always encode.
func printJSON(w io.Writer, v any) {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // stdout keeps its errors, and those of stderr cannot be reported
}

// colour is a code of ANSI terminals.
type colour string

const (
	red    colour = "31"
	green  colour = "32"
	yellow colour = "33"
)

// paint returns text in a colour if the output is a terminal that shows it.
func (o *output) paint(c colour, text string) string {
	if !o.terminal() || os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

var painted = regexp.MustCompile("\x1b\\[[0-9]*m")

func width(cell string) int { return utf8.RuneCountInString(painted.ReplaceAllString(cell, "")) }

// table writes rows in aligned columns. An empty head prints none.
func table(w io.Writer, head []string, rows [][]string) {
	if len(head) > 0 {
		rows = slices.Insert(slices.Clone(rows), 0, head)
	}
	new(columns).print(w, rows)
}

// columns are the widths of a table that is written in parts. A later part can only widen them.
type columns []int

func (c *columns) widen(rows [][]string) {
	for _, r := range rows {
		for i, cell := range r {
			if i == len(*c) {
				*c = append(*c, 0)
			}
			(*c)[i] = max((*c)[i], width(cell))
		}
	}
}

func (c *columns) print(w io.Writer, rows [][]string) {
	c.widen(rows)
	for _, r := range rows {
		var line strings.Builder
		for i, cell := range r {
			line.WriteString(cell)
			if i < len(r)-1 {
				line.WriteString(strings.Repeat(" ", (*c)[i]-width(cell)+2))
			}
		}
		fmt.Fprintln(w, strings.TrimRight(line.String(), " "))
	}
}

const (
	tableWidth   = 100
	minTextWidth = 30 // columns for wrapped text, however wide the others are
)

// wrappedTable is a table whose last column is text for people: it is wrapped to keep lines within tableWidth.
func wrappedTable(w io.Writer, head []string, rows [][]string) {
	var widths columns
	widths.widen(append(rows, head))
	last, left := len(head)-1, tableWidth
	for _, width := range widths[:last] {
		left -= width + 2
	}
	var out [][]string
	for _, r := range rows {
		for i, line := range wrap(r[last], max(minTextWidth, left)) {
			if i > 0 {
				r = make([]string, len(head))
			}
			out = append(out, append(slices.Clone(r[:last]), line))
		}
	}
	table(w, head, out)
}

// wrap breaks text at spaces into lines of at most limit bytes, if no word is longer. Lines that continue are indented.
func wrap(text string, limit int) (lines []string) {
	for line := range strings.SplitSeq(text, "\n") {
		for len(line) > limit {
			cut := strings.LastIndexByte(line[:limit+1], ' ')
			if cut < 3 { // only the indent is before a long word
				next := strings.IndexByte(line[limit:], ' ')
				if next < 0 {
					break
				}
				cut = limit + next
			}
			lines, line = append(lines, line[:cut]), "  "+line[cut+1:]
		}
		lines = append(lines, line)
	}
	return lines
}

// Results are printed by these functions alone, in one of the forms of --output.

// show prints one result: a line of JSON for programs, or what text prints for people.
func (c *cli) show(result any, text func()) {
	if c.json() {
		printJSON(c.stdout, result)
	} else {
		text()
	}
}

// confirmed says that a check found nothing. --quiet suppresses it.
func (c *cli) confirmed(format string, args ...any) {
	if !c.quiet {
		fmt.Fprintf(c.stdout, format+"\n", args...)
	}
}

// showEach prints results: a line of JSON for each, or what text prints of all of them.
func showEach[T any](c *cli, results []T, result func(T) any, text func()) {
	if !c.json() {
		text()
		return
	}
	for _, one := range results {
		printJSON(c.stdout, result(one))
	}
}

// showTable is showEach with a table for people. Without results it prints nothing.
func showTable[T any](c *cli, results []T, result func(T) any, head []string, row func(T) []string) {
	showEach(c, results, result, func() {
		var rows [][]string
		for _, one := range results {
			rows = append(rows, row(one))
		}
		if len(rows) > 0 {
			table(c.stdout, head, rows)
		}
	})
}

// message is a message of the API as -o json prints it.
type message struct{ proto.Message }

// MarshalJSON implements json.Marshaler.
func (m message) MarshalJSON() ([]byte, error) {
	return api.MessageJSON{Message: m.Message}.MarshalJSON()
}

// asMessage is the result of a list of messages of the API.
func asMessage[M proto.Message](m M) any { return message{m} }

// messages returns a list for JSON, which is never null.
func messages[M proto.Message](list []M) []message {
	out := make([]message, len(list))
	for i, m := range list {
		out[i] = message{m}
	}
	return out
}

// timeOf returns the time of an HLC reading, or "-" if it is invalid.
func timeOf(hlc string) string {
	h, err := record.ParseHLC(hlc)
	if err != nil {
		return "-"
	}
	return h.Time().UTC().Format(time.RFC3339)
}

// authorOf returns the author's alias, or the end of the key.
func authorOf(e *apiv1.Entry) string {
	switch {
	case e.GetAlias() != "":
		return e.GetAlias()
	case len(e.GetAuthor()) > 8:
		return "…" + e.GetAuthor()[len(e.GetAuthor())-8:]
	}
	return "-"
}

// writeJSON is what put, rm and batch print.
type writeJSON struct {
	Version string `json:"version"`
	HLC     string `json:"hlc"`
	Paths   int64  `json:"paths"`
}

// printWrite prints the version of a write as JSON, and otherwise only on a terminal.
func (c *cli) printWrite(w *apiv1.WriteResponse, done string) {
	switch {
	case c.json():
		printJSON(c.stdout, writeJSON{Version: w.GetVersion(), HLC: w.GetHlc(), Paths: w.GetPaths()})
	case c.stdout.terminal() && !c.quiet:
		fmt.Fprintf(c.stdout, "%s, version %s\n", done, w.GetVersion())
	}
}

// json reports whether the output is JSON.
func (c *cli) json() bool { return c.output == "json" }

// wantsJSON is json for errors that occur before the flags are parsed.
func (c *cli) wantsJSON(args []string) bool {
	early := pflag.NewFlagSet("", pflag.ContinueOnError)
	early.ParseErrorsAllowlist.UnknownFlags = true
	format := early.StringP("output", "o", os.Getenv("SYNCAGENT_OUTPUT"), "")
	_ = early.Parse(args) // what came until an error is good enough
	return c.json() || *format == "json"
}

// note prints a message that is neither result nor error. --quiet suppresses it.
func (c *cli) note(format string, args ...any) {
	if !c.quiet {
		fmt.Fprintf(c.stderr, "syncagent: "+format+"\n", args...)
	}
}

// warn prints a warning, also with --quiet.
func (c *cli) warn(format string, args ...any) {
	fmt.Fprintf(c.stderr, "syncagent: warning: "+format+"\n", args...)
}

// hint prints what the user can do about a warning.
func (c *cli) hint(format string, args ...any) { fmt.Fprintf(c.stderr, "hint: "+format+"\n", args...) }
