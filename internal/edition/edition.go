// Package edition finds the signed text that a file was made from, even if the file has no serial. `acl apply` and `services apply` need
// that to tell the edits of a file from the changes that it has not seen.
//
// Every signed text has the comment `# edition NUMBER SERIAL`. A file without a serial passes its own number on to the text, which is 0
// if it was written by hand. Any other change starts a new edition, whose number is its serial. So a file has seen the last text of its
// edition, and commits from git can follow each other until somebody changes the text in another way.
package edition

import (
	"bytes"
	"fmt"
	"strconv"

	"syncagent/internal/text/lazyregexp"
)

var comment = lazyregexp.New(`(?m)^# edition (\d{1,18}) (\d{1,18})[ \t]*\r?(?:\n|\z)`)

// Of returns the edition of a file.
func Of(file []byte) uint64 {
	number, _ := read(file)
	return number
}

// Has reports whether the signed text with this serial is of an edition. Release 0.9.0 copies the comment into its next text, which
// then belongs to none.
func Has(signed []byte, serial, edition uint64) bool {
	number, writtenFor := read(signed)
	return number == edition && (writtenFor == serial || writtenFor == 0)
}

func read(text []byte) (number, serial uint64) {
	m := comment().FindStringSubmatch(string(text))
	if m != nil {
		number, _ = strconv.ParseUint(m[1], 10, 64) // the expression has checked both
		serial, _ = strconv.ParseUint(m[2], 10, 64)
	}
	return number, serial
}

// Strip returns a text without the comment.
func Strip(text []byte) []byte { return []byte(comment().ReplaceAllString(string(text), "")) }

// Set returns a text that ends with the comment, to be signed with this serial.
func Set(text []byte, edition, serial uint64) []byte {
	text = Strip(text)
	end := "\n"
	if bytes.Contains(text, []byte("\r\n")) {
		end = "\r\n"
	}
	if !bytes.HasSuffix(text, []byte("\n")) {
		text = append(bytes.TrimSuffix(text, []byte("\r")), end...)
	}
	return fmt.Appendf(text, "# edition %d %d%s", edition, serial, end)
}
