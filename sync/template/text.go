package template

import (
	"crypto/hmac"
	"crypto/md5" //nolint:gosec // templates use it for names, not for security
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// Functions of texts. Their errors quote no argument: it may be a secret. Those that can make much of little work out the size
// first.

func join(list []string, sep string) (string, error) {
	size := len(sep) * len(list)
	for _, s := range list {
		size += len(s)
	}
	if size > MaxText {
		return "", errLong
	}
	return strings.Join(list, sep), nil
}

// split returns nothing for an empty text, and ignores white space around it.
func split(sep, s string) ([]string, error) {
	s = strings.TrimSpace(s)
	if s == "" {
		return []string{}, nil
	}
	return splitAll(s, sep)
}

// splitAll is strings.Split for as many parts as a template may have.
func splitAll(s, sep string) ([]string, error) {
	if strings.Count(s, sep) > maxItems {
		return nil, errTooLarge
	}
	return strings.Split(s, sep), nil
}

// splitToMap passes over blank items, and over comments if the items are lines. Any other item without a name would be lost.
func splitToMap(sep, assign, s string) (map[string]string, error) {
	m := map[string]string{}
	items, err := split(sep, s)
	for i, item := range items {
		k, v, ok := strings.Cut(item, assign)
		content := strings.TrimSpace(item)
		isComment := strings.HasSuffix(sep, "\n") && strings.HasPrefix(content, "#")
		switch {
		case ok:
			m[k] = v
		case content != "" && !isComment:
			return nil, &textError{text: s, reason: fmt.Sprintf("its item %d has no separator between a name and a value", i+1)}
		}
	}
	return m, err
}

func replace(s, from, to string, most int) (string, error) {
	n := strings.Count(s, from)
	if most >= 0 {
		n = min(n, most)
	}
	if len(s)+n*(len(to)-len(from)) > MaxText {
		return "", errLong
	}
	return strings.Replace(s, from, to, most), nil
}

func repeat(n int, s string) (string, error) {
	if n < 0 || n > MaxText || n*len(s) > MaxText {
		return "", errLong
	}
	return strings.Repeat(s, n), nil
}

// indent puts spaces before every line that is not empty.
func indent(spaces int, s string) (string, error) {
	if spaces < 0 || spaces > 1000 {
		return "", errors.New("want 0 to 1000 spaces")
	}
	if len(s)+spaces*(strings.Count(s, "\n")+1) > MaxText {
		return "", errLong
	}
	before := strings.Repeat(" ", spaces)
	var out strings.Builder
	for line := range strings.Lines(s) {
		if line != "\n" {
			out.WriteString(before)
		}
		out.WriteString(line)
	}
	return out.String(), nil
}

// title makes the first letter of every word a capital.
func title(s string) string { return cases.Title(language.Und, cases.NoLower).String(s) }

func base64Encode(s string) string    { return base64.StdEncoding.EncodeToString([]byte(s)) }
func base64URLEncode(s string) string { return base64.URLEncoding.EncodeToString([]byte(s)) }

func base64Decode(s string) (string, error)    { return decode(base64.StdEncoding, s) }
func base64URLDecode(s string) (string, error) { return decode(base64.URLEncoding, s) }

func decode(e *base64.Encoding, s string) (string, error) {
	b, err := e.DecodeString(s)
	if err != nil {
		return "", errors.New("it is not valid base64")
	}
	return string(b), nil
}

func md5sum(s string) string { return fmt.Sprintf("%x", md5.Sum([]byte(s))) } //nolint:gosec // see above

func sha256Hex(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])
}

func hmacSHA256Hex(message, key string) string {
	h := hmac.New(sha256.New, []byte(key))
	h.Write([]byte(message))
	return hex.EncodeToString(h.Sum(nil))
}
