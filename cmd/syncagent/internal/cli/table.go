package cli

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/printable"
)

// Colour is an ANSI colour code.
type Colour string

// The colours of errors, success and warnings.
const (
	Red    Colour = "31"
	Green  Colour = "32"
	Yellow Colour = "33"
)

// Paint returns text in a colour if the output is a terminal that shows it.
func (o *Output) Paint(c Colour, text string) string {
	if !o.IsTerminal() || os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb" {
		return text
	}
	return paintMark + "[" + string(c) + "m" + text + paintMark + "[0m"
}

// paintMark stands for the escape character in painted text, until Output has escaped everything else. It is random, so no text from
// outside can contain it.
var paintMark = rand.Text()

var painted = lazyregexp.New(paintMark + `\[[0-9]*m`)

// width returns how many columns a cell takes on a terminal.
func width(cell string) int {
	if strings.Contains(cell, paintMark) {
		cell = painted().ReplaceAllString(cell, "")
	}
	return utf8.RuneCountInString(printable.Text(cell))
}

// Table writes rows in aligned columns. An empty head prints none.
func Table(w io.Writer, head []string, rows [][]string) {
	if len(head) > 0 {
		rows = slices.Insert(slices.Clone(rows), 0, head)
	}
	new(Columns).Print(w, rows)
}

// Columns holds the column widths of a table that is written in parts. A later part can only widen them.
type Columns []int

func (c *Columns) widen(rows [][]string) {
	for _, r := range rows {
		for i, cell := range r {
			if i == len(*c) {
				*c = append(*c, 0)
			}
			(*c)[i] = max((*c)[i], width(cell))
		}
	}
}

// Print writes the next rows of the table.
func (c *Columns) Print(w io.Writer, rows [][]string) {
	c.widen(rows)
	for some := range slices.Chunk(rows, linesPerWrite) {
		fmt.Fprint(w, c.lines(some))
	}
}

// linesPerWrite saves system calls. A write has whole lines, because a mark for a colour must not be cut.
const linesPerWrite = 256

func (c *Columns) lines(rows [][]string) string {
	var text strings.Builder
	for _, r := range rows {
		var line strings.Builder
		for i, cell := range r {
			line.WriteString(cell)
			if i < len(r)-1 {
				line.WriteString(strings.Repeat(" ", (*c)[i]-width(cell)+2))
			}
		}
		text.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	return text.String()
}

const (
	tableWidth   = 100
	minTextWidth = 30 // columns for wrapped text, however wide the others are
)

// WrappedTable is a table whose last column is text for people: it is wrapped to keep lines within tableWidth.
func WrappedTable(w io.Writer, head []string, rows [][]string) {
	wrapLastColumn(w, head, rows, max(minTextWidth, roomOfLastColumn(head, rows, tableWidth)))
}

// FittedTable is WrappedTable for a terminal with this many columns; with 0 it is Table. If the last column has no room beside the
// others, its text stands below each row.
func FittedTable(w io.Writer, head []string, rows [][]string, columns int) {
	if columns == 0 {
		Table(w, head, rows)
		return
	}
	last, room := len(head)-1, roomOfLastColumn(head, rows, columns)
	tooLong := func(line string) bool { return width(line) > room }
	if room >= minTextWidth && !slices.ContainsFunc(rows, func(r []string) bool { return slices.ContainsFunc(Wrap(r[last], room), tooLong) }) {
		wrapLastColumn(w, head, rows, room)
		return
	}
	var widths Columns
	widths.widen(rows)
	widths.Print(w, [][]string{head[:last]})
	for _, r := range rows {
		widths.Print(w, [][]string{r[:last]})
		for line := range strings.Lines(r[last]) {
			fmt.Fprintln(w, Fit("  "+strings.TrimSuffix(line, "\n"), columns))
		}
	}
}

// roomOfLastColumn returns what the other columns leave of a line.
func roomOfLastColumn(head []string, rows [][]string, line int) int {
	var widths Columns
	widths.widen(append(rows, head))
	for _, width := range widths[:len(head)-1] {
		line -= width + 2
	}
	return line
}

func wrapLastColumn(w io.Writer, head []string, rows [][]string, room int) {
	last := len(head) - 1
	var out [][]string
	for _, r := range rows {
		for i, line := range Wrap(r[last], room) {
			if i > 0 {
				r = make([]string, len(head))
			}
			out = append(out, append(slices.Clone(r[:last]), line))
		}
	}
	Table(w, head, out)
}

// backticked matches a command or a rule in a message.
var backticked = lazyregexp.New("`[^`\n]*`")

// Fit wraps a text for a terminal with this many columns. With 0, the text stays as it is. Words in backticks stay on one line if they fit,
// so that they can be copied.
func Fit(text string, columns int) string {
	if columns == 0 {
		return text
	}
	const glue = "\xff" // no UTF-8 has it
	columns = max(columns, minTextWidth)
	text = backticked().ReplaceAllStringFunc(printable.Text(text), func(words string) string {
		if len(words) > columns-len("  ,") {
			return words
		}
		return strings.ReplaceAll(words, " ", glue)
	})
	return strings.ReplaceAll(strings.Join(Wrap(text, columns), "\n"), glue, " ")
}

// Wrap breaks text at spaces into lines of at most limit bytes, if no word is longer. Lines that continue are indented.
func Wrap(text string, limit int) (lines []string) {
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
