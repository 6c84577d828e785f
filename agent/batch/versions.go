package batch

import (
	"context"
	"errors"
	"path"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/placeholder"
)

// Presence says whether the store has a version of some paths: a value, a delete, or what is left of an expired value.
type Presence uint8

// The answers.
const (
	Never   Presence = iota // none of them has one
	Present                 // at least one has
	Unknown                 // none is listed, but the policy hides some paths, or their versions have not arrived
)

var errPresent = errors.New("one version is enough") // ends a list

// FindVersion looks at and below a prefix for a version of a path that selects accepts. A command that has found nothing to do asks
// this to tell a mistyped argument from a job that is done.
func FindVersion(ctx context.Context, agent *client.Client, prefix string, selects func(path string) bool) (Presence, error) {
	found := Never
	judge := func(gaps *apiv1.Gaps) error {
		if api.HiddenError(prefix, gaps) != nil || gaps.GetNotArrived()+gaps.GetLost() > 0 {
			found = Unknown
		}
		return nil
	}
	look := func(e *apiv1.Entry) error {
		if selects(e.GetPath()) {
			return errPresent
		}
		return nil
	}
	_, err := agent.CheckedEntries(ctx, &apiv1.ListRequest{Prefix: prefix, Names: true, Check: apiv1.Check_CHECK_ALL}, judge, look)
	if err == nil {
		_, err = agent.Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Deleted: true}, look)
	}
	switch {
	case errors.Is(err, errPresent):
		return Present, nil
	case api.CodeOf(err) == api.CodeDenied:
		return Unknown, nil
	}
	return found, err
}

// CheckPrefix fails for a prefix that is known never to have had a version. The root exists even in a new network.
func CheckPrefix(ctx context.Context, agent *client.Client, prefix string) error {
	if prefix == "/" {
		return nil
	}
	found, err := FindVersion(ctx, agent, prefix, func(string) bool { return true })
	if err != nil || found != Never {
		return err
	}
	return api.Errorf(api.CodeNotFound, "nothing at or below %s, not even a deleted value", prefix).WithHint("check the prefix with `syncagent ls`")
}

// CheckPlaceholders fails for the prefix of a mirror that has another word for the host than {self}, unless the store may have such paths.
// With /hosts/{hostname}, no host would get its files, and hosts that publish would overwrite each other's.
func CheckPlaceholders(ctx context.Context, agent *client.Client, prefix string) error {
	word := placeholder.OfHost(prefix, selfpath.Word)
	if word == "" {
		return nil
	}
	fixed, _, _ := strings.Cut(prefix, "{")
	found, err := FindVersion(ctx, agent, path.Dir(fixed), func(path string) bool { return strings.Contains(path, word) })
	if err != nil || found != Never {
		return nil //nolint:nilerr // a mirror starts without its agent too
	}
	return api.Errorf("usage", "unknown placeholder %s in the prefix %s, which has no value", word, prefix).
		WithHint("write %s for the name of the host; for this very text, first store a value there with `syncagent put`", selfpath.Word)
}
