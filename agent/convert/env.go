package convert

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/usertext"
)

// assignment is a line of a .env file up to the value.
var assignment = lazyregexp.New(`^\s*(?:export\s+)?([A-Za-z_][A-Za-z0-9_.-]*)(\s*)=([ \t]*)`)

// severalWords matches a line of a shell script with another command or variable after a value without quotation marks.
var severalWords = lazyregexp.New(`^\s*export\s[^'"=]*=[^'"]*\s[A-Za-z_]\w*=|;\s*export\s`)

// readEnv reads lines NAME=VALUE, of which the last counts. Shells, systemd, Docker and the libraries for .env files differ in some
// values; those are errors. Values that only a shell reads differently get a warning.
func readEnv(p *pairs) error {
	all, err := p.text()
	if err != nil {
		return err
	}
	values := map[string]string{}
	p.warnings = map[string]string{}
	p.expiries = map[string]string{}
	expiry := "" // of the next variable
	text := string(all)
	for n := 1; text != ""; {
		line, _, _ := strings.Cut(text, "\n")
		if trimmed := strings.TrimSpace(line); trimmed == "" || trimmed[0] == '#' {
			if recorded, found := strings.CutPrefix(trimmed, expiryComment); found {
				expiry = recorded
			}
			n, text = n+1, strings.TrimPrefix(text[len(line):], "\n")
			continue
		}
		head := assignment().FindStringSubmatch(line)
		if head == nil {
			return errorf("line %d: want NAME=VALUE", n)
		}
		if !isQuoted(line[len(head[0]):]) && severalWords().MatchString(line) {
			return errorf("line %d: for a shell the value of %s ends before the end of the line; put it into quotation marks", n, head[1])
		}
		value, rest, err := envValue(head[3], text[len(head[0]):])
		if err != nil {
			return errorf("line %d: the value of %s %v", n, head[1], err)
		}
		delete(p.warnings, head[1])
		exported := len(strings.Fields(strings.TrimRight(head[0], "= \t"))) > 1
		if why := shellDiffers(exported, head[2]+head[3], text[len(head[0]):len(text)-len(rest)]); why != "" {
			p.warnings[head[1]] = fmt.Sprintf("line %d: %s is imported, but a shell %s", n, head[1], why)
		}
		n += strings.Count(text[:len(text)-len(rest)], "\n")
		text = rest
		values[head[1]] = value
		delete(p.expiries, head[1])
		if expiry != "" {
			p.expiries[head[1]] = expiry
			expiry = ""
		}
	}
	return p.addAll("", "its lines", values)
}

// envValue takes a value off the front of a text, with the end of its line. Blanks stood before it.
func envValue(blanks, text string) (value, rest string, err error) {
	if !isQuoted(text) {
		value, rest, _ = strings.Cut(text, "\n")
		value = strings.TrimSpace(value)
		return value, rest, plainValue(blanks + value)
	}
	parts, after := quotedParts(text)
	if isQuoted(after) {
		return "", "", errors.New("has no closing quotation mark")
	}
	after, rest, _ = strings.Cut(after, "\n")
	after = strings.TrimSpace(after)
	if after != "" && after[0] != '#' {
		return "", "", errors.New("has more after the closing quotation mark")
	}
	for i, part := range parts {
		parts[i], err = unquote(part)
		if err != nil {
			return "", "", err
		}
	}
	return strings.Join(parts, ""), rest, nil
}

func isQuoted(text string) bool { return strings.HasPrefix(text, `"`) || strings.HasPrefix(text, "'") }

// apostrophe stands between two parts in single quotes, as bash writes it.
const apostrophe = `\'`

// quotedParts takes adjacent parts in quotation marks off the front of a text, such as those of 'Ann'"'"'s shop'. Shells and systemd
// join them to one value.
func quotedParts(text string) (parts []string, rest string) {
	for {
		size := 0
		if isQuoted(text) {
			size = closing(text) + 1
		} else if strings.HasPrefix(text, apostrophe) {
			size = len(apostrophe)
		}
		if size == 0 {
			return parts, text
		}
		parts, text = append(parts, text[:size]), text[size:]
	}
}

// unquote returns the text of one of quotedParts.
func unquote(part string) (string, error) {
	switch part[0] {
	case '"':
		return unescape(part[1 : len(part)-1])
	case '\'':
		return part[1 : len(part)-1], nil
	}
	return "'", nil
}

// escapedInQuotes matches what a backslash protects between double quotation marks.
var escapedInQuotes = lazyregexp.New("\\\\[\"\\\\$`]")

// braces matches what bash expands in the arguments of export.
var braces = lazyregexp.New(`\{.*(,|\.\.).*\}`)

// shellDiffers says how a shell would read a valid value differently, or nothing. Blanks stood around the = before it.
func shellDiffers(exported bool, blanks, written string) string {
	written = strings.TrimSpace(written)
	switch {
	case written == "":
		return ""
	case blanks != "":
		return "allows no blanks around the ="
	case !isQuoted(written):
		if written[0] == '~' || strings.Contains(written, ":~") {
			return "would replace its ~ by a home directory" + asItIs
		}
		if strings.ContainsAny(written, " \t;&|<>()") {
			return "would end it at a blank or one of ;&|<>()" + asItIs
		}
		if strings.Contains(written, "$[") {
			return "may calculate what follows its $[" + asItIs
		}
		if exported && braces().MatchString(written) {
			return "may expand its braces" + asItIs
		}
		return ""
	}
	parts, after := quotedParts(written)
	parts = slices.DeleteFunc(parts, func(part string) bool { return part[0] != '"' })
	unprotected := escapedInQuotes().ReplaceAllString(strings.Join(parts, ""), " ")
	switch {
	case strings.HasPrefix(after, "#"):
		return "would add what follows the closing quotation mark"
	case strings.Contains(unprotected, "`"), expansion().MatchString(unprotected), strings.Contains(unprotected, "$["):
		return "would replace a command or variable in it" + asItIs
	case strings.Contains(unprotected, `\n`):
		return "would not make line breaks of its \\n"
	}
	return ""
}

// closing returns the place of the quotation mark that closes the one at the beginning of text, or -1.
func closing(text string) int {
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == text[0]:
			return i
		case text[i] == '\\' && text[0] == '"':
			i++
		}
	}
	return -1
}

// asItIs is what to write if a value is meant literally.
const asItIs = "; put it into single quotes if it is meant as it is"

// remark begins a comment for shells and most libraries, and is a part of the value for systemd and Docker.
var remark = lazyregexp.New(`\s#`)

// plainValue returns an error if programs differ in what a value without quotation marks is.
func plainValue(value string) error {
	r, typeset := usertext.Typeset(value)
	switch {
	case typeset:
		return fmt.Errorf("has the character %U of a word processor or web page"+asItIs, r)
	case remark().MatchString(value):
		return errors.New("may end before the #; put it into quotation marks")
	case strings.ContainsAny(value, "\\\"'`"):
		return errors.New("has a quotation mark or backslash that some programs remove" + asItIs)
	}
	return refers(value)
}

// unescape returns a value that was in double quotation marks.
func unescape(value string) (string, error) {
	if err := refers(value); err != nil {
		return "", err
	}
	pem := strings.HasPrefix(value, "-----BEGIN ")
	var b strings.Builder
	for i := 0; i < len(value); i++ {
		if value[i] != '\\' {
			b.WriteByte(value[i])
			continue
		}
		i++
		switch {
		case strings.IndexByte("\"\\$`", value[i]) >= 0:
			b.WriteByte(value[i])
		case pem && value[i] == 'n':
			b.WriteByte('\n')
		default:
			return "", errors.New("has a backslash that some programs read as an escape; write line breaks as they are, and \\\\ for a backslash")
		}
	}
	return b.String(), nil
}

// expansion is a variable or command that some programs replace.
var expansion = lazyregexp.New(`(^|[^\\])\$[\w{($@*#?!-]`)

func refers(value string) error {
	if expansion().MatchString(value) {
		return errors.New("may refer to a variable by its $" + asItIs + ", or else write the value out")
	}
	return nil
}
