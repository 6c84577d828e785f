package policyedit

import (
	"context"
	"slices"
	"strings"

	"filippo.io/edwards25519"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/usertext"
)

var (
	comment   = lazyregexp.New(`(?m)#.*$`)
	markedKey = lazyregexp.New(`(\w+)[ \t]+` + signing.IDNewMark)
)

// identityLines reads the lines of hosts to admit: the arguments, or the text of @FILE or standard input. Each line may be
// several arguments. It notes in origins which lines come from `id new`.
func identityLines(env *cli.Env, words []string, origins map[record.PublicKey]policy.Origin) (hosts []acl.Identity, err error) {
	const hint = "LINE is what `syncagent join` printed: identity NAME PEERID"
	text, seen, err := env.TextOf("list", strings.Join(words, " "), acl.MaxText)
	if err != nil {
		return nil, err
	}
	if !seen && !strings.Contains(text, "12D3KooW") { // it may be the wrong file, which is not for the terminal
		text = ""
	}
	for _, m := range markedKey().FindAllStringSubmatch(text, -1) {
		key, _ := record.ParsePublicKey(m[1]) // ParseIdentity reports a wrong one
		origins[key] = policy.FromIDNew
	}
	text = markedKey().ReplaceAllString(text, "$1") // the shell may have joined the lines, so this comment must not hide the next ones
	words = strings.Fields(unquoted(comment().ReplaceAllString(text, "")))
	lines := strings.Split(" "+strings.Join(words, " "), " identity ")
	for _, line := range lines[1:] { // what is before the first may be the command, if that was copied, too
		id, err := acl.ParseIdentity("identity " + line)
		if err != nil {
			return nil, cli.Usagef("%v", err).WithHint(hint)
		}
		hosts = append(hosts, id)
	}
	if len(hosts) == 0 {
		return nil, cli.Usagef("no line to admit").WithHint(hint)
	}
	return hosts, nil
}

// isSplit reports whether a shell has split an identity line into words: its key is then an argument of its own.
func isSplit(words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return acl.LooksLikeKey(strings.TrimSpace(unquoted(word))) })
}

// checkKeys refuses keys that were mistyped, as far as anybody can tell: a host may wait with the right one, and half of all numbers of
// that length are no keys.
func checkKeys(ctx context.Context, env *cli.Env, hosts []acl.Identity) error {
	var waiting []string
	r, err := cli.Ask(ctx, env, env.Agent().Fleet.Waiting, &apiv1.WaitingRequest{})
	if err != nil && api.CodeOf(err) != api.CodeUnreachable { // the next call reports a missing agent
		env.Warn("cannot compare the keys with those of the waiting hosts, so a typo may go unnoticed: %v", err)
	}
	for _, h := range r.GetHosts() {
		waiting = append(waiting, h.GetPeerId())
	}
	for _, id := range hosts {
		_, err := new(edwards25519.Point).SetBytes(id.Key[:])
		near := usertext.Closest(id.Key.String(), waiting, "")
		switch {
		case near != "" && near != id.Key.String():
			return cli.Usagef("the key of %s has a wrong letter: %s", id.Alias, id.Key).WithHint("did you mean %s, which waits for admission?", near)
		case err != nil:
			return cli.Usagef("the key of %s has a wrong letter: %s", id.Alias, id.Key).WithHint("copy the line that `syncagent join` printed on the host")
		}
	}
	return nil
}

// unquoted returns a text without quotation marks. They come along when a line is copied from a message or a web page.
func unquoted(text string) string {
	return strings.Map(func(r rune) rune {
		if _, odd := usertext.Typeset(string(r)); r != '\u00a0' && odd || strings.ContainsRune("\"'`", r) {
			return -1
		}
		return r
	}, text)
}
