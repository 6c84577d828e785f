// Package edition relates a policy or services file to the signed texts, even if the file has no serial. It answers two questions.
//
// Which changes has the file seen? Every signed text has the comment `# edition NUMBER SERIAL`. A file without a serial passes its own
// number on to the text, which is 0 if it was written by hand. Any other change starts a new edition, whose number is its serial. So a
// file has seen the last text of its edition, and commits from git can follow each other until somebody changes the text in another way.
//
// Has anybody edited the file since it was saved or applied? Two more comments have the checksums that tell: see [Unchanged]. They need
// no earlier text, which agents forget. They have the form of the first comment, because every release leaves that form out when it
// compares a file with a signed text.
package edition

import (
	"bytes"
	"fmt"
	"strconv"

	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
)

// MaxComments is the most that the comments add to a text, in bytes.
const MaxComments = 3 * len("# edition 123456789012345678 123456789012345678\r\n")

var comment = lazyregexp.New(`(?m)^# edition (\d{1,18}) (\d{1,18})[ \t]*\r?(?:\n|\z)`)

// comments is what the comments of a text say, in their order. Those that it lacks are zero.
type comments struct {
	number, serial uint64
	own            Stamp // of the signed text itself
	applied        Stamp // of the last file that was applied
}

func read(text []byte) comments {
	var pairs [3][2]uint64
	for i, m := range comment().FindAllStringSubmatch(string(text), len(pairs)) {
		pairs[i][0], _ = strconv.ParseUint(m[1], 10, 64) // the expression has checked both
		pairs[i][1], _ = strconv.ParseUint(m[2], 10, 64)
	}
	return comments{pairs[0][0], pairs[0][1], Stamp{pairs[1][0], pairs[1][1]}, Stamp{pairs[2][0], pairs[2][1]}}
}

// Of returns the edition of a file.
func Of(file []byte) uint64 { return read(file).number }

// SavedFrom returns the serial of the signed text from which a file was saved, or 0.
func SavedFrom(file []byte) uint64 { return read(file).serial }

// Has reports whether the signed text with this serial is of an edition. Release 0.9.0 copies the comment into its next text, which
// then belongs to none.
func Has(signed []byte, serial, edition uint64) bool {
	c := read(signed)
	return c.number == edition && (c.serial == serial || c.serial == 0)
}

// Strip returns a text without the comments.
func Strip(text []byte) []byte { return []byte(comment().ReplaceAllString(string(text), "")) }

// Text is a signed text, without the lines that a saved file leaves out.
type Text struct {
	Network record.NetworkID
	Serial  uint64
	Body    []byte
}

// Mark is the comments for a text that is about to be signed.
type Mark struct {
	Text
	Edition uint64
	Applied Stamp // zero: no file is known
}

// After returns a text, or its first part, followed by the comments.
func (m Mark) After(text []byte) []byte {
	text = Strip(text)
	end := "\n"
	if bytes.Contains(text, []byte("\r\n")) {
		end = "\r\n"
	}
	if !bytes.HasSuffix(text, []byte("\n")) {
		text = append(bytes.TrimSuffix(text, []byte("\r")), end...)
	}
	line := func(first, second uint64) { text = fmt.Appendf(text, "# edition %d %d%s", first, second, end) }
	line(m.Edition, m.Serial)
	line(checksum(m.Network, m.Edition, m.Body), m.Serial)
	if m.Applied != (Stamp{}) {
		line(m.Applied.Sum, m.Applied.Serial)
	}
	return text
}

// FileLines returns how many lines precede the comments of a signed text, if it was made from a file. Otherwise it returns 0.
func FileLines(signed []byte, serial uint64) int {
	if read(signed).applied.Serial != serial {
		return 0
	}
	first := comment().FindString(string(signed))
	return bytes.Count(signed[:bytes.Index(signed, []byte("\n"+first))+1], []byte("\n"))
}

// Saved returns the text as a file for a repository. That needs no stamp of another file.
func (t Text) Saved() []byte { return Mark{Text: t, Edition: Of(t.Body)}.After(t.Body) }
